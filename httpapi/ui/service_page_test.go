package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
)

// pageHas checks that a page has each text, and lacks those that begin with "!".
func pageHas(t *testing.T, h http.Handler, path string, texts ...string) {
	t.Helper()
	body := get(h, "/ui/"+path).Body.String()
	for _, text := range texts {
		if text, not := strings.CutPrefix(text, "!"); strings.Contains(body, text) == not {
			t.Errorf("%s: has %q is %v", path, text, not)
		}
	}
}

func TestServiceOffersTheNameOfItsDiagram(t *testing.T) {
	h := serve(t, &world{many: 1, name: "web", shares: fixedShares{spread("web", 1, 0, 1, nil)}}, false, Config{})
	pageHas(t, h, "dc1/services/web", ">web.service.consul</a>", "!web.service.dc1", "!The diagram is for")
	pageHas(t, h, "dc2/services/web", ">web.service.dc2.consul</a>", "The diagram is for web.service.consul")
	for _, name := range []string{"my.svc", strings.Repeat("a", 64)} {
		pageHas(t, h, "dc1/services/"+name, "DNS cannot name", "!serving", "!Explain the DNS answer", `id="instances"`)
		pageHas(t, h, "dc1/services/"+name+"/routing", "DNS cannot name", "!serving", `name="w0"`)
	}
	pageHas(t, h, "dc1/services/my_svc", "not a valid host name", "serving", ">my_svc.service.consul</a>")
}

// redirectTo is a Surveyor for which every name leads to one service. If that is hidden, it has no instances.
type redirectTo struct {
	service string
	hidden  bool
	drains  []*catalog.Drain
}

func (r redirectTo) Survey(context.Context, steered.SurveyRequest) *steered.Survey {
	to := steer.Target{Datacenter: "dc1", Service: r.service, Weight: 1, Drains: r.drains, State: steer.Current}
	if !r.hidden {
		to.Add(&catalog.Instance{Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: "i", Name: r.service}}, steer.Healthy)
	}
	return &steered.Survey{Choice: steer.Choose(steer.Policy{}, []steer.Target{to}), Filtered: r.hidden}
}

// onlyAllowed is a world whose intentions allow connections to one service.
type onlyAllowed struct {
	*world
	destination string
}

func (o onlyAllowed) Call(ctx context.Context, method string, in, out any) error {
	if reply, ok := out.(*rpc.IntentionCheckReply); ok {
		reply.Decision.Allowed = in.(*rpc.IntentionCheckRequest).Destination == o.destination
		return nil
	}
	return o.world.Call(ctx, method, in, out)
}

func callOf(caller rpc.Caller, shares Surveyor, guard edge.Guard) *call {
	base := &edge.Base{Caller: caller, Guard: guard, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1"} }}
	return &call{app: &app{Deps: withStubs(Deps{Base: base, Shares: shares})}, dc: "dc1", r: httptest.NewRequest("GET", "/", nil)}
}

func TestConnectionsFollowRedirects(t *testing.T) {
	w := &world{many: 1, name: "web", edit: func(reply any) error {
		if out, ok := reply.(*rpc.InstancesReply); ok {
			out.Instances[0].Service.Proxy.Upstreams = []any{map[string]any{"DestinationName": "web-0"}}
		}
		return nil
	}}
	for allowed, want := range map[string]string{"web-0": "denied", "new": "allowed"} {
		p, err := peersOf(callOf(onlyAllowed{w, allowed}, redirectTo{service: "new"}, nil), new(page), "web-0")
		if err != nil || len(p.Callers.Rows) != 1 || len(p.Upstreams.Rows) != 1 {
			t.Fatalf("peersOf = %+v, %v; want one caller and one upstream", p, err)
		}
		if caller, upstream := p.Callers.Rows[0].Verdict.Text, p.Upstreams.Rows[0].Verdict.Text; caller != want || upstream != want {
			t.Errorf("with an intention for %s, the caller is %s and the upstream %s", allowed, caller, upstream)
		}
	}
	pageHas(t, serve(t, &world{many: 1, name: "web", shares: redirectTo{service: "new"}}, false, Config{}), "dc1/services/web-0/topology", "at new: ")
}

// fixedRules is a Guard that gives every token the same rules.
type fixedRules struct {
	edge.Guard
	text string
}

func (f fixedRules) Principal(context.Context, string) (*acl.Principal, error) {
	rules, err := acl.Parse(f.text)
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{})}, err
}

func TestHiddenDestinationIsNotFailing(t *testing.T) {
	for _, rules := range []string{
		"service \"web\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }", `service_prefix "" { policy = "read" }`,
	} {
		c := callOf(new(world), redirectTo{service: "secret", hidden: true}, fixedRules{text: rules})
		f := flowOf(c, new(page), "web", nil, nil, wideFlow)
		if len(f.Rows) != 2 || f.Rows[0].State != flowHidden || f.Rows[1].State != flowHidden ||
			len(f.Notes) != 1 || !strings.Contains(f.Notes[0], "hidden from your token") || !leadsOn(c, "web") {
			t.Errorf("%s: the name is %s, with the notes %q", rules, f.Rows[0].State, f.Notes)
		}
	}
}

func TestDrainedInstancesAreMarked(t *testing.T) {
	drains := []*catalog.Drain{{NodeMeta: map[string]string{"web-0": "web-0"}}, {Service: "other"}}
	for _, failure := range []error{nil, fault.Denied} {
		w := &world{many: 2, name: "web", status: catalog.Passing, shares: redirectTo{service: "web", drains: drains}, edit: func(reply any) error {
			if out, ok := reply.(*rpc.DrainListReply); ok {
				out.Drains = drains
				return failure
			}
			return nil
		}}
		for path, want := range map[string]int{"": 1, "?state=passing": 1, "/instances/web-0/web-0": 1, "/instances/web-1/web-1": 0} {
			body := get(serve(t, w, false, Config{}), "/ui/dc1/services/web"+path).Body.String()
			if got := strings.Count(body, `class="st drained"`); got != want {
				t.Errorf("%q with %v marks %d instances", path, failure, got)
			}
		}
	}
}

func TestActiveDrainsAreNotOffered(t *testing.T) {
	for _, tt := range []struct {
		service string
		active  catalog.Drain
		want    string
	}{
		{"", catalog.Drain{Zone: "B"}, "[zone a all of dc1]"},
		{"web", catalog.Drain{Zone: "b"}, "[zone a all of dc1]"},
		{"web", catalog.Drain{Service: "web"}, "[]"},
		{"", catalog.Drain{Zone: "b", Service: "web"}, "[zone a zone b all of dc1]"},
		{"", catalog.Drain{Zone: "b", NodeMeta: map[string]string{"rack": "7"}}, "[zone a zone b all of dc1]"},
	} {
		s := &drainsSection{Service: tt.service, active: []*catalog.Drain{&tt.active}}
		s.offer(callOf(nil, nil, nil), []string{"a", "b"})
		var got []string
		for _, o := range s.Offers {
			got = append(got, o.Key)
		}
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%+v: the offers are %v", tt, got)
		}
	}
}

func TestRoutingExplainsItself(t *testing.T) {
	h := serve(t, &world{many: 1, name: "web", edit: func(reply any) error {
		if out, ok := reply.(*rpc.DrainListReply); ok {
			out.Drains = []*catalog.Drain{{NodeMeta: map[string]string{"web-0": "web-0"}}}
		}
		return nil
	}}, false, Config{})
	pageHas(t, h, "dc1/services/web/routing", "Drain web in all of dc1<", ">% to<", "subset of its resolver", "With a preference",
		"Choose by availability zone", `"Reason"><span class="dim">–`)
	pageHas(t, h, "dc1/services/web/routing?index=0&w0=9&w1=1&dc1=dc2", ">parts to<", "!>% to<")
}

func TestUnchangedFormCreatesNoPolicy(t *testing.T) {
	w := &world{edit: func(reply any) error {
		if _, ok := reply.(*rpc.ConfigApplyReply); ok {
			t.Error("an entry was written")
		}
		return nil
	}}
	h := serve(t, w, false, Config{})
	to := post(h, "/ui/dc1/services/web/routing", url.Values{"index": {"0"}, "w0": {""}, "prefer": {""}}).Header().Get("Location")
	w.many = 1
	pageHas(t, h, strings.TrimPrefix(to, "/ui/"), "There was no change to save.")
}
