package ui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/observe"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

func wantTexts(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !strings.Contains(page, want) {
			_, main, _ := strings.Cut(page, "<main")
			t.Errorf("the page lacks %q: %.2000s", want, main)
		}
	}
}

func TestFieldsOfRecordTypes(t *testing.T) {
	for _, tt := range []struct{ qtype, form, want string }{
		{"A", "value=10.0.0.1%0D%0A10.0.0.2", "10.0.0.1|10.0.0.2"},
		{"MX", "priority=5&value=mail.example", "5 mail.example."},
		{"SRV", "priority=1&weight=2&port=3&value=a.example", "1 2 3 a.example."},
		{"CAA", "flags=0&tag=issue&value=ca.example%3B+a=b", `0 issue "ca.example; a=b"`},
		{"HTTPS", "priority=1&value=.&parameters=", "1 ."},
	} {
		w, path := withZone(t, 0, ""), "zones/corp.example?new&type="+tt.qtype
		page := w.page(t, path, "")
		for part := range strings.SplitSeq(tt.form, "&") {
			name, _, _ := strings.Cut(part, "=")
			wantTexts(t, page, `name="`+name+`"`, `data-zone="corp.example"`)
		}
		if page := w.page(t, path, "action=save&index=0&name=x&type="+tt.qtype+"&"+tt.form); w.wrote == nil {
			t.Fatalf("%s was not written: %s", tt.qtype, page)
		}
		if got := strings.Join(w.wrote.Changes[0].Set.Texts(), "|"); got != tt.want {
			t.Errorf("wrote %q, want %q", got, tt.want)
		}
	}
	page := withZone(t, 0, "").page(t, "zones/corp.example?new&type=SRV", "action=save&name=x&type=SRV&priority=77&weight=1&value=a")
	wantTexts(t, page, "Port&#34; is empty", `value="77"`)
}

func TestDrainEndShowsItsEffect(t *testing.T) {
	h := serve(t, &world{edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.DrainListReply:
			out.Drains = []*catalog.Drain{{ID: "1", Zone: "b", Reason: evil}, {ID: "2", Service: "db"}}
		case *rpc.SummaryReply:
			out.Result.Zones, out.Result.DrainEnd = nil, nil // as in release 0.8.0
		case *rpc.InventoryReply:
			for _, zone := range []string{"a", "b"} {
				out.Nodes = append(out.Nodes, &catalog.Inventory{
					Node:     &catalog.Node{Name: zone, Locality: &catalog.Locality{Zone: zone}},
					Services: []*catalog.Service{{ID: "1", Name: "web"}, {ID: "2", Name: "web"}, {ID: "3", Name: "web"}, {ID: "4", Name: "db"}},
					Checks:   []*catalog.Check{{ServiceID: "3", Status: catalog.Critical}},
				})
			}
		case *rpc.DrainReply:
			t.Error("the preview has ended the drain")
		}
		return nil
	}}, false, Config{})
	if page := get(h, "/ui/dc1/drains").Body.String(); strings.Contains(page, `method="post"`) {
		t.Error("the list ends a drain with one click")
	}
	wantTexts(t, get(h, "/ui/dc1/drains?end=1").Body.String(),
		"for all services", "&lt;script", "return</dt><dd>2<", "maintenance</dt><dd>1<", "another drain</dt><dd>1<", ">2 instances<")
	wantTexts(t, get(h, "/ui/dc1/drains?end=3").Body.String(), "already ended")
}

func TestListsMarkPoliciesAndDrains(t *testing.T) {
	h := serve(t, &world{many: 3, name: "web", edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.SummaryReply:
			out.Result.Rows[0].Drained = 1
		case *rpc.ConfigEntriesReply:
			out.Entries = []*configentry.Entry{{Name: "WEB-1"}, {Name: "*"}}
		}
		return nil
	}}, false, Config{})
	for text, list := range map[string]string{">policy<": "services", "sets defaults": "services", " drained<": "services", ">drained<": "nodes"} {
		if n := strings.Count(get(h, "/ui/dc1/"+list).Body.String(), text); n != 1 {
			t.Errorf("the list of %s has %q %d times", list, text, n)
		}
	}
}

// onlyIPv6 explains a name that has no A records.
type onlyIPv6 struct {
	*world
	answer dnsserver.Explanation
}

func (o onlyIPv6) Explain(_ context.Context, _, qtype string, _ netip.Addr) (*dnsserver.Explanation, error) {
	if qtype == "A" {
		return new(dnsserver.Explanation), nil
	}
	return &o.answer, nil
}

func TestMarkOfAlias(t *testing.T) {
	for want, e := range map[string]dnsserver.Explanation{
		"":                            {Records: 1, Instances: []dnsserver.ExplainedInstance{{Status: "critical"}}},
		"target has no answer":        {},
		"no healthy instance":         {Instances: []dnsserver.ExplainedInstance{{Status: "critical"}}},
		"target uses its last resort": {Records: 1, Instances: []dnsserver.ExplainedInstance{{Status: "critical", Given: true}}},
	} {
		c := &call{app: &app{Deps: Deps{DNS: onlyIPv6{answer: e}}}, r: httptest.NewRequest(http.MethodGet, "/", nil)}
		if got := c.targetMark(t.Context(), "web.service.consul."); got.Text != want {
			t.Errorf("the mark is %v, want %q", got, want)
		}
	}
}

func TestEmptyPagesOfferAFirstStep(t *testing.T) {
	h := serve(t, new(world), false, Config{})
	for path, want := range map[string]string{
		"config": "Write a traffic policy", "config?new": "Kind = &#34;traffic-policy", "queries": "Write a query",
		"intentions": "Write an intention", "sessions": "consul lock", "services": "consul services register", "mesh": "sidecar_service",
	} {
		wantTexts(t, get(h, "/ui/dc1/"+path).Body.String(), want)
	}
}

func TestExamplesOfEntriesAreValid(t *testing.T) {
	var first draft
	first.offerKinds("")
	for _, kind := range first.Variants {
		var d draft
		d.offerKinds(kind.Title)
		filled := strings.NewReplacer(`Name = ""`, `Name = "web"`, `CIDR = ""`, `CIDR = "10.0.0.0/8"`).Replace(d.Fields[0].Value)
		if e, err := parseEntry([]byte(filled)); err != nil || e.Kind != kind.Title {
			t.Errorf("parseEntry(%s) = %v, want an entry of kind %s", filled, err, kind.Title)
		}
	}
}

func TestHeadingsFollowTheMenu(t *testing.T) {
	h := serve(t, new(world), false, Config{})
	for _, s := range sections()[1:] { // The Overview has a headline in place of a heading.
		r := get(h, "/ui/dc1/"+s.Path)
		if to := r.Header().Get("Location"); to != "" {
			r = get(h, to)
		}
		wantTexts(t, r.Body.String(), "<h1>"+s.Title+"</h1>")
	}
}

func TestChartAxisHasNoNeedlessDigits(t *testing.T) {
	ch := chartOf(observe.Traffic{{At: time.Unix(0, 0)}, {At: time.Unix(10, 0), Totals: observe.Totals{Replies: 90}}})
	if ch.Middle != "5" || ch.Top != "10" {
		t.Errorf("the axis has %s and %s", ch.Middle, ch.Top)
	}
}

func TestDiagramWidensForInstanceNames(t *testing.T) {
	for width, name := range map[int]string{wideFlow: "recommendation-engine-fra-app-09", besideFlow: "sms-gateway-app-09"} {
		n := &flowNode{Title: name, State: flowServing, Share: 1, instances: true}
		for range 3 {
			n = &flowNode{children: []*flowNode{n}}
		}
		if p := drawColumns(n, width); !slices.ContainsFunc(p.Cards, func(c flowCard) bool { return c.Title == name }) {
			t.Errorf("%s is cut: %+v", name, p.Cards)
		}
	}
}
