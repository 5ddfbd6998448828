package ui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
	"consul.internal/steer"
)

func TestOverviewShowsDrains(t *testing.T) {
	until := time.Date(2200, 1, 2, 3, 0, 0, 0, time.UTC)
	for _, drains := range [][]*catalog.Drain{nil, {{Zone: "a", Until: until}, {Zone: evil, Until: until}}} {
		w := &world{name: "127.0.0.1:8300", edit: func(reply any) error {
			if out, ok := reply.(*rpc.DrainListReply); ok {
				out.Drains = drains
			}
			return nil
		}}
		page := get(serve(t, w, false, Config{}), "/ui/dc1/overview").Body.String()
		for _, text := range []string{"2 drains are active", ">availability zone a</a>", "2200-01-02"} {
			if strings.Contains(page, text) != (drains != nil) || strings.Contains(page, "<script>alert") {
				t.Errorf("with %d drains, %q is wrong in:\n%s", len(drains), text, page)
			}
		}
	}
}

func TestOutageIsTheHeadline(t *testing.T) {
	var outage error
	h := serve(t, &world{name: "leader", edit: func(any) error { return outage }}, false, Config{})
	page := get(h, "/ui/dc1/overview").Body.String()
	if !strings.Contains(page, "All is well") {
		t.Fatal(wordsOf(page))
	}
	outage = fault.Newf(fault.Unavailable, "no servers")
	for _, path := range []string{"/ui/dc1/overview", "/ui/dc1/overview?.live=new"} {
		r := get(h, path)
		page = r.Body.String()
		if !strings.Contains(page, "<h2>No server of dc1 answers") || !strings.Contains(page, "docs/guides/recovery.md") ||
			strings.Contains(page, "Quorum") || r.Header().Get("X-Outage") != "" {
			t.Errorf("page %s = %s, want the outage notice with the recovery guide, no quorum and no X-Outage header", path, wordsOf(page))
		}
	}
}

func TestOverviewOfOlderServers(t *testing.T) {
	w := &world{name: "leader", edit: func(reply any) error {
		if _, ok := reply.(*rpc.DisconnectedReply); ok {
			return fault.Newf(fault.NotFound, "unknown operation")
		}
		return nil
	}}
	page := wordsOf(get(serve(t, w, false, Config{}), "/ui/dc1/overview").Body.String())
	if !strings.Contains(page, "Not everything could be checked Could not check the agents: a server runs an earlier release") {
		t.Error(page)
	}
}

func TestNoSpareServerIsAWarning(t *testing.T) {
	w := &world{name: "leader", edit: func(reply any) error {
		if out, ok := reply.(*rpc.RaftConfigurationReply); ok {
			out.Servers = []*rpc.RaftServer{{Node: "a", Voter: true, Status: "alive"}}
		}
		return nil
	}}
	page := get(serve(t, w, false, Config{}), "/ui/dc1/overview").Body.String()
	if !strings.Contains(wordsOf(page), "1 of 1 up no spare server") || !strings.Contains(page, `"figure warning" href="/ui/dc1/servers"`) {
		t.Error(page)
	}
}

func TestDegradedEverywhere(t *testing.T) {
	instance := func(status catalog.Status) *catalog.Instance {
		return &catalog.Instance{Node: new(catalog.Node), Service: new(catalog.Service), Checks: []*catalog.Check{{Status: status}}}
	}
	all := summary.Catalog{Services: []*summary.Item{
		summary.Service("db", []*catalog.Instance{instance(catalog.Critical)}),
		summary.Service("web", []*catalog.Instance{instance(catalog.Critical), instance(catalog.Passing)}),
	}}
	h := serve(t, &world{name: "leader", edit: func(reply any) error {
		if out, ok := reply.(*rpc.SummaryReply); ok {
			out.Result = all.Select(summary.Query{List: summary.Services, Size: 2}, nil)
		}
		return nil
	}}, false, Config{})
	for path, want := range map[string]string{
		"overview": "1 down of 2; 1 degraded", "services": "0 healthy 1 degraded 1 down", "search?q=b": "failing degraded",
	} {
		if page := wordsOf(get(h, "/ui/dc1/"+path).Body.String()); !strings.Contains(page, want) {
			t.Errorf("%s lacks %q: %s", path, want, page)
		}
	}
}

func TestOverviewShowsRecursorsOfServers(t *testing.T) {
	w := &world{name: "leader", edit: func(reply any) error {
		if out, ok := reply.(*rpc.DisconnectedReply); ok {
			out.DeadRecursors = []rpc.DeadRecursor{{Node: "s1", Address: "192.0.2.1:53"}}
		}
		return nil
	}}
	page := wordsOf(get(serve(t, w, false, Config{}), "/ui/dc1/overview").Body.String())
	if !strings.Contains(page, "An upstream DNS server is down The recursor 192.0.2.1:53 does not answer server s1") {
		t.Error(page)
	}
}

type answeredFromAms struct{}

func (answeredFromAms) Survey(_ context.Context, in steered.SurveyRequest) *steered.Survey {
	return &steered.Survey{Choice: steer.Choice{Used: []steer.Target{{Datacenter: "ams", Service: in.Service}}}}
}

func TestOverviewSaysThatFailoverWorks(t *testing.T) {
	w := &world{many: 1, name: "web", status: catalog.Critical}
	base := &edge.Base{Caller: w, Guard: readsAll, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", ACLs: true} }}
	routes, err := Routes(Config{}, withStubs(Deps{Base: base, Shares: answeredFromAms{}}))
	if err != nil {
		t.Fatal(err)
	}
	v, err := routes[0].Handle(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/ui/dc1/overview", nil))
	if err != nil {
		t.Fatal(err)
	}
	page := string(v.(edge.WithStatus).Value.(edge.Raw))
	for _, want := range []string{"is down here, answered from ams", `"figure warning" href="/ui/dc1/services"`, "<b>1 in failover</b>"} {
		if !strings.Contains(page, want) {
			t.Errorf("the overview lacks %q: %s", want, page)
		}
	}
}
