package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

func TestStrip(t *testing.T) {
	now := time.Unix(36030, 0)
	change := func(ago time.Duration, from catalog.Status) *history.Change {
		return &history.Change{At: now.Add(-ago), ID: "c", From: from}
	}
	h := lastHour{&rpc.HistoryReply{Now: now, Since: now.Add(-29 * time.Minute), Changes: []*history.Change{
		change(4*time.Minute, catalog.Passing),
		change(10*time.Minute, catalog.Critical), change(10*time.Minute+time.Second, catalog.Passing), // for one second
	}}}
	s := h.strip([]*catalog.Check{{CheckID: "c", Status: catalog.Warning}}, nil)
	if got := fmt.Sprint(s.Parts, now.Sub(s.Since)); got != "[{none 0 30} {passing 30 19} {critical 49 1} {passing 50 5} {warning 55 5}] 4m0s" {
		t.Error(got)
	}
}

func TestDecider(t *testing.T) {
	grants := acl.Grants{Policies: []*acl.Policy{
		{Name: "app", Rules: `key_prefix "app/" { policy = "write" }`},
		{Name: "guard", Rules: `key "app/secret" { policy = "read" }`},
		{Name: "remote", Rules: `key_prefix "" { policy = "write" }`, Datacenters: []string{"dc2"}},
	}}
	for _, tt := range []struct{ fallback, key, want string }{
		{"deny", "app/a", "{true policy app}"}, {"allow", "app/secret", "{false policy guard}"},
		{"deny", "x", "{false no rule"}, {"allow", "x", "{true no rule"},
	} {
		base := &edge.Base{Settings: func() edge.Settings { return edge.Settings{ACLDefaultPolicy: tt.fallback} }}
		c := &call{app: &app{Deps: withStubs(Deps{Base: base})}, dc: "dc1"}
		if got := fmt.Sprint(c.decider(acl.Permission{Resource: acl.Key, Access: acl.Write, Name: tt.key})(grants)); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%+v: decider = %s, want the prefix %q", tt, got, tt.want)
		}
	}
}

// TestFormsKeepInput checks that no failure loses the user's text.
func TestFormsKeepInput(t *testing.T) {
	for _, tt := range []struct {
		world              *world
		path, index, value string
		code               int
		want               string
	}{
		{&world{refuse: true}, "kv/", "1", "", http.StatusConflict, "Save mine"},
		{&world{failing: rpc.KeyApply.Name}, "kv/", "1", "", http.StatusInternalServerError, "Your text"},
		{&world{}, "kv/", "1", strings.Repeat("x", 1000), http.StatusBadRequest, "kv_max_value_size"},
		{&world{}, "acls/policies/p", "5", "", http.StatusConflict, "Save mine"},
		{&world{}, "acls/policies", "0", "\nkey \"a\" { polcy = \"read\" }", http.StatusBadRequest, `data-line="2"`},
		{&world{}, "config", "0", "Kind = \"service-defaults\"\nName = \"a\"\nProtocoll = \"http\"", http.StatusBadRequest, `data-line="3"`},
		{&world{}, "queries", "0", "Name = \"a\"\nServise {}", http.StatusBadRequest, `data-line="2"`},
		{&world{}, "queries/deleted", "3", "", http.StatusNotFound, "Your text"},
		{&world{closed: "/v1/acl"}, "acls/policies", "0", "", http.StatusForbidden, "block_endpoints"},
		{&world{closed: "/v1/kv"}, "kv/", "1", "", http.StatusForbidden, "block_endpoints"},
	} {
		form := url.Values{"action": {"save"}, "key": {"a"}, "index": {tt.index}, "value": {tt.value + "\n# <mine>"}}
		r := post(serve(t, tt.world, true, Config{}), "/ui/dc1/"+tt.path, form)
		if _, page, _ := strings.Cut(r.Body.String(), "<main"); r.Code != tt.code ||
			!strings.Contains(page, tt.want) || !strings.Contains(page, "# &lt;mine&gt;") {
			t.Errorf("%s, want %d %s: %d %s", tt.path, tt.code, tt.want, r.Code, page)
		}
	}
}

func TestSavedWithWarning(t *testing.T) {
	w := &world{edit: func(reply any) error {
		if out, ok := reply.(*rpc.ACLPolicyReply); ok {
			out.Warnings.Addf("no effect")
		}
		return nil
	}}
	form := url.Values{"action": {"save"}, "index": {"0"}, "value": {`keys "a" {}`}}
	r := post(serve(t, w, true, Config{}), "/ui/dc1/acls/policies", form)
	if to := r.Header().Get("Location"); !strings.HasSuffix(to, "said=warned") {
		t.Errorf("status %d, redirect to %q", r.Code, to)
	}
}

// TestFailingCheckWithoutOutput checks that a page says where to find the output of a check that
// has been critical since its registration.
func TestFailingCheckWithoutOutput(t *testing.T) {
	for status, want := range map[catalog.Status]bool{catalog.Critical: true, catalog.Warning: false, catalog.Passing: false} {
		node := &catalog.Node{Name: "n"}
		service := &catalog.Service{ID: "web", Name: "web"}
		checks := []*catalog.Check{{Node: "n", CheckID: "c", ServiceID: "web", ServiceName: "web", Type: "tcp", Status: status}}
		w := &world{edit: func(reply any) error {
			switch out := reply.(type) {
			case *rpc.InstancesReply:
				out.Instances = []*catalog.Instance{{Node: node, Service: service, Checks: checks}}
			case *rpc.SummaryReply:
				out.Result = summary.Of([]*catalog.Inventory{{Node: node, Services: []*catalog.Service{service},
					Checks: checks}}).Select(summary.Query{List: summary.Causes, Size: 10}, nil)
			}
			return nil
		}}
		for _, path := range []string{"/ui/dc1/overview", "/ui/dc1/services/web"} {
			page := get(serve(t, w, false, Config{}), path).Body.String()
			if got := strings.Contains(page, "No output yet"); got != want {
				t.Errorf("%s with a %s check: hint shown: %v", path, status, got)
			}
		}
	}
}
