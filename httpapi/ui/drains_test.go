package ui

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
)

func TestDrainOrder(t *testing.T) {
	for form, want := range map[string]*catalog.DrainOrder{
		"zone=b&for=1h&reason=x":   {Zone: "b", For: time.Hour, Reason: "x", NodeMeta: map[string]string{}},
		"whole=true&service=web":   {WholeDatacenter: true, Service: "web", For: 2 * time.Hour, NodeMeta: map[string]string{}},
		"meta=rack%3D7,+row+%3D+2": {For: 2 * time.Hour, NodeMeta: map[string]string{"rack": "7", "row": "2"}},
		"zone=&meta=&service=web":  nil, "zone=b&meta=rack": nil, "meta=a%3D1,a%3D2": nil,
		"zone=b&whole=true": nil, "zone=b&for=soon": nil, "zone=b&for=73h": nil,
	} {
		f, _ := url.ParseQuery(form)
		got, err := drainOrder(f)
		if (want == nil && fault.Of(err) != fault.Invalid) || (want != nil && (err != nil || !reflect.DeepEqual(got, *want))) {
			t.Errorf("drainOrder(%s) = %+v, %v; want %+v (an Invalid error if nil)", form, got, err, want)
		}
	}
}

func TestDrainForms(t *testing.T) {
	for _, tt := range []struct {
		form, closed string
		denied       bool
		code         int
		to           string
	}{
		{"action=start&zone=b&back=/ui/dc1/services/web", "", false, 303, "/ui/dc1/services/web?said=drained"},
		{"action=end&id=1&back=//example.com/", "", false, 303, "/ui/dc1/drains?said=undrained"},
		{"action=start", "", false, 400, ""},
		{"action=start&zone=b", "/v1/drain", false, 403, ""},
		{"action=end&id=1", "/v1/drain/", false, 403, ""},
		{"action=start&zone=b", "", true, 403, ""},
	} {
		f, _ := url.ParseQuery(tt.form)
		writes := 0
		w := &world{closed: tt.closed, denied: tt.denied, edit: func(reply any) error {
			if _, ok := reply.(*rpc.DrainReply); ok {
				writes++
			}
			return nil
		}}
		r := post(serve(t, w, false, Config{}), "/ui/dc1/drains", f)
		if r.Code != tt.code || r.Header().Get("Location") != tt.to || (writes == 1) != (tt.to != "") {
			t.Errorf("%s: status %d to %q after %d writes", tt.form, r.Code, r.Header().Get("Location"), writes)
		}
	}
}

func TestDrainsPage(t *testing.T) {
	var failure error
	w := &world{edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.DrainListReply:
			out.Drains = []*catalog.Drain{{ID: evil, Zone: evil, Reason: evil}}
			return failure
		case *rpc.SummaryReply:
			out.Result.Zones, out.Result.DrainEnd = nil, nil // as in release 0.8.0
		case *rpc.InventoryReply:
			out.Nodes = []*catalog.Inventory{{
				Node:     &catalog.Node{Locality: &catalog.Locality{Zone: "a"}},
				Services: []*catalog.Service{{Locality: &catalog.Locality{Zone: "b"}}, {}},
			}}
		case *rpc.DrainPreviewReply:
			out.Preview = catalog.DrainPreview{Affected: 3, Services: []catalog.DrainEffect{
				{Service: evil, Outcome: catalog.DrainMoves, MovesTo: []string{"web in dc2", evil}},
			}}
			out.Warnings.Addf("check the spelling")
			return failure
		case *rpc.DrainReply:
			t.Error("a GET request has changed a drain")
		}
		return nil
	}}
	h := serve(t, w, false, Config{})
	for _, tt := range []struct {
		query   string
		failure error
		want    []string
	}{
		{"", nil, []string{"End drain", "Drain zone a<", "Drain zone b<", "Drain all of dc1<"}},
		{"?zone=b", nil, []string{"Drain zone b?", "moves to web in dc2", "check the spelling", "2 services not shown", "Start drain"}},
		{"?meta=rack", nil, []string{"write each key once", `value="rack"`}},
		{"", fault.Denied, []string{"operator:read"}},
		{"", fault.NoRoute, []string{"does not answer"}},
	} {
		failure = tt.failure
		page := get(h, "/ui/dc1/drains"+tt.query).Body.String()
		for _, want := range tt.want {
			if !strings.Contains(page, want) || strings.Contains(page, "<script>alert") {
				t.Errorf("%q with %v lacks %q, or is not escaped", tt.query, tt.failure, want)
			}
		}
	}
}

func TestDrainsOfAnotherDatacenter(t *testing.T) {
	w := &world{edit: func(reply any) error {
		if out, ok := reply.(*rpc.NodesReply); ok {
			out.Nodes = []*catalog.Node{{Locality: &catalog.Locality{Zone: "b"}}, {}}
		}
		return nil
	}}
	a := &app{path: "/ui/", Deps: withStubs(Deps{Base: &edge.Base{Caller: w, Settings: func() edge.Settings { return edge.Settings{} }}})}
	c := &call{app: a, dc: "dc1", client: t.Context(), r: httptest.NewRequest(http.MethodGet, "/ui/dc1/x", nil)}
	want := pair{"zone b", "/ui/dc2/drains?back=%2Fui%2Fdc1%2Fx&zone=b"}
	if s := drainsOf(c, new(page), "dc2"); len(s.Offers) != 2 || s.Offers[0] != want {
		t.Errorf("the offers are %v", s.Offers)
	}
}

func TestDrainArrivalPage(t *testing.T) {
	asked := 0
	site := serve(t, &world{edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.DrainListReply:
			out.Drains = []*catalog.Drain{{ID: "1", Zone: "b"}}
		case *arrival.Report:
			asked++
			*out = *(&arrival.Report{Gaps: []arrival.Gap{{Node: evil, Cause: inquiry.Disconnected}}}).Judged()
		}
		return nil
	}}, false, Config{})
	if body := get(site, "/ui/dc1/drains").Body.String(); !strings.Contains(body, "Check arrival") || asked != 0 {
		t.Errorf("the list has asked %d times, want 0 and a button in %s", asked, body)
	}
	body := get(site, "/ui/dc1/drains?arrival=1").Body.String()
	if !strings.Contains(body, "connected to no server") || strings.Contains(body, evil) || asked != 1 {
		t.Errorf("the page has asked %d times, want 1 and an escaped agent in %s", asked, body)
	}
}

func TestDrainPagesReadNoInventory(t *testing.T) {
	drain := &catalog.Drain{ID: "1", Zone: "b"}
	all := summary.Of([]*catalog.Inventory{{
		Node: &catalog.Node{Name: "n", Locality: &catalog.Locality{Zone: "a"}},
		Services: []*catalog.Service{
			{ID: "1", Name: "shop", Locality: &catalog.Locality{Zone: "b"}},
			{ID: "2", Name: "mail", Locality: &catalog.Locality{Zone: "c"}},
		},
	}})
	all.Drains = []*catalog.Drain{drain}
	var failure error
	h := serve(t, &world{edit: func(reply any) error {
		switch out := reply.(type) {
		case *rpc.DrainListReply:
			out.Drains = all.Drains
		case *rpc.SummaryReply:
			out.Result = all.Select(summary.Query{List: summary.Outcomes, Drain: "1", Size: 9}, nil)
			out.Result.Zones = all.Select(summary.Query{List: summary.Zones, Size: 9}, nil).Zones
			return failure
		case *rpc.InventoryReply:
			t.Error("the page has read the whole catalog")
		}
		return nil
	}}, false, Config{})
	wantTexts(t, get(h, "/ui/dc1/drains").Body.String(), "Drain zone a<", "Drain zone c<")
	wantTexts(t, get(h, "/ui/dc1/drains?end=1").Body.String(), "End it now", "shop")
	failure = fault.Newf(fault.Invalid, "the reply is too large")
	wantTexts(t, get(h, "/ui/dc1/drains").Body.String(), "zones could not be read", "too large")
}
