package acl_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/warning"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// unknownField is close to no known name.
const unknownField = "Zzzzzz"

// declaredWrite is a write of the route table, with its line of testdata/matrix/writes.txt and its requests from http.txt.
type declaredWrite struct {
	edge.Write
	parameters string   // "declared", "ignored" or "read"
	warns      []string // the places at which an unknown field only gets a warning
	data       bool     // the body is not JSON
	rows       []*httpRow
}

// TestWritesDoNoMoreThanAsked sends each write of the route table with parts that the agent does not understand.
func TestWritesDoNoMoreThanAsked(t *testing.T) {
	harness.Heavy(t)
	lab.Bubble(t, func(t *testing.T) {
		m := newMatrix(t)
		c := m.newHTTPClient()
		writes := m.declaredWrites()
		send := func(r httpRow, body, query string) *answer {
			t.Helper()
			r.body = body
			return harness.Good(m.request(c, &r, &bearer{secret: lab.RootToken}, query))(t)
		}
		before := m.stored(c)
		for _, name := range slices.Sorted(maps.Keys(writes)) {
			w := writes[name]
			for _, r := range w.rows {
				refused := func(body, query, text string) {
					t.Helper()
					if a := send(*r, body, query); a.status != http.StatusBadRequest ||
						!strings.Contains(strings.ToLower(a.body), strings.ToLower(text)) {
						t.Errorf("%s %s %s with ?%s: got %d %.200s, want 400 with %q", r.method, r.path, body, query, a.status, a.body, text)
					}
				}
				if w.parameters != "read" {
					refused(r.body, "dry_run", "dry_run")
					refused(r.body, "flags=1;cas=1", "query string")
					refused(r.body, "cas=1%", "query string")
				}
				if w.parameters == "declared" {
					refused(r.body, "only=keys", `"only"`)
				}
				for _, place := range w.places(m.fill(r.body)) {
					if !slices.Contains(w.warns, cmp.Or(place, "top")) {
						refused(withObject(t, m.fill(r.body), place, unknownField), "", unknownField)
					}
				}
			}
			if after := m.stored(c); after != before {
				t.Fatalf("a refused %s has changed the state from\n%s\nto\n%s", name, before, after)
			}
		}

		// What is accepted has the same status as without the addition.
		const common = "dc=dc1&datacenter=dc1&pretty&ns=default&partition=default&wait=1s&relay-factor=0"
		for _, name := range slices.Sorted(maps.Keys(writes)) {
			w := writes[name]
			r := w.rows[0]
			if r.once || r.last {
				continue
			}
			m.reset()
			query := common
			if w.parameters == "ignored" {
				query += "&unknown=1&dry-run=false"
			}
			if a := send(*r, r.body, query); !slices.Contains(r.passes, a.status) || strings.Contains(a.body, "Invalid query") {
				t.Errorf("%s with ?%s: got %d %.200s, want %v", r.name(), query, a.status, a.body, r.passes)
			}
			for _, place := range w.warns {
				place = strings.TrimPrefix(place, "top")
				m.reset()
				plain := send(*r, withObject(t, m.fill(r.body), place, ""), "")
				m.reset()
				a := send(*r, withObject(t, m.fill(r.body), place, unknownField), "")
				if a.status != plain.status || !strings.Contains(fmt.Sprint(warning.From(a.header)), unknownField) {
					t.Errorf("%s with an unknown field in %q: got %d %.200s and the warnings %q, want %d and a warning",
						r.name(), place, a.status, a.body, warning.From(a.header), plain.status)
				}
			}
		}
	})
}

// declaredWrites returns the writes of the route table by name. Each must have a declaration, a line and a request.
func (m *matrix) declaredWrites() map[string]*declaredWrite {
	m.t.Helper()
	writes, mux, routes := map[string]*declaredWrite{}, http.NewServeMux(), map[string]edge.Route{}
	nameOf := func(rt edge.Route, method, path string) (string, edge.Write) {
		w, ok := rt.WriteOf(method, path)
		if !ok {
			m.t.Fatalf("%s %s declares no write: call Takes on its route", method, rt.Path)
		}
		return strings.TrimSpace(method + " " + rt.Path + " " + w.Suffix), w
	}
	for _, rt := range m.HTTP.Routes() {
		routes[rt.Path] = rt
		mux.HandleFunc(rt.Path, func(http.ResponseWriter, *http.Request) {})
		for _, method := range slices.DeleteFunc(slices.Clone(rt.Methods), func(m string) bool { return m == http.MethodGet }) {
			for _, below := range append([]edge.Write{{}}, rt.Writes...) {
				name, w := nameOf(rt, method, rt.Path+below.Suffix)
				writes[name] = &declaredWrite{Write: w}
			}
		}
	}
	for _, r := range readHTTPMatrix(m.t) {
		if r.method != http.MethodGet {
			req := harness.Good(http.NewRequestWithContext(m.t.Context(), r.method, "http://agent"+m.fill(r.path), nil))(m.t)
			_, pattern := mux.Handler(req)
			name, _ := nameOf(routes[pattern], r.method, req.URL.Path)
			writes[name].rows = append(writes[name].rows, r)
		}
	}
	for _, l := range harness.Good(aclmatrix.Read("testdata/matrix/writes.txt", 3))(m.t) {
		w := writes[l.Cells[0]]
		if w == nil {
			m.t.Fatalf("line %d of writes.txt: no route takes %s", l.Number, l.Cells[0])
		}
		w.parameters, w.data = l.Cells[1], l.Cells[2] == "data"
		if !w.data && l.Cells[2] != "-" {
			w.warns = strings.Fields(l.Cells[2])
		}
	}
	for name, w := range writes {
		if !slices.Contains([]string{"declared", "ignored", "read"}, w.parameters) || len(w.rows) == 0 {
			m.t.Fatalf("%s needs a line in testdata/matrix/writes.txt, and a request in http.txt", name)
		}
	}
	return writes
}

// places returns the paths of the objects that a write declares, and of those in the given body that its own decoder reads.
func (w *declaredWrite) places(body string) (paths []string) {
	if w.data {
		return nil
	}
	if w.Body != nil {
		for _, p := range w.Body.Places() {
			paths = append(paths, p.Path)
		}
		return paths
	}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case []any:
			walk(path+"[]", v[0])
		case map[string]any:
			paths = append(paths, path)
			for key, inner := range v {
				walk(strings.TrimPrefix(path+"."+key, "."), inner)
			}
		}
	}
	var tree any
	if json.Unmarshal([]byte(body), &tree) != nil {
		return []string{""}
	}
	walk("", tree)
	return paths
}

// withObject returns body with an object at a path of fields.Place. It adds the field name to that object, unless name is "".
func withObject(t *testing.T, body, path, name string) string {
	t.Helper()
	var tree any
	dec := json.NewDecoder(strings.NewReader(cmp.Or(body, "null")))
	dec.UseNumber()
	harness.Must(t, dec.Decode(&tree))
	var put func(v any, steps []string) any
	put = func(v any, steps []string) any {
		if len(steps) > 0 && steps[0] == "[]" {
			list, _ := v.([]any)
			list = append(list, make([]any, max(0, 1-len(list)))...)
			list[0] = put(list[0], steps[1:])
			return list
		}
		object, ok := v.(map[string]any)
		if !ok {
			object = map[string]any{}
		}
		if len(steps) > 0 {
			object[steps[0]] = put(object[steps[0]], steps[1:])
		} else if name != "" {
			object[name] = "x"
		}
		return object
	}
	steps := strings.FieldsFunc(strings.ReplaceAll(path, "[]", ".[]"), func(r rune) bool { return r == '.' })
	return string(harness.Good(json.Marshal(put(tree, steps)))(t))
}

// stored returns what the requests of the matrix can change. It leaves out the server's own node, which the leader maintains.
func (m *matrix) stored(c *http.Client) string {
	m.t.Helper()
	var all strings.Builder
	for path := range strings.FieldsSeq(`agent/services agent/checks catalog/node/n1 catalog/node/n9 health/node/n1 coordinate/node/n1
		kv/?recurse session/list query event/list drains dns/zones dns/zones/corp.example/records dns/keys connect/intentions
		config/service-defaults config/service-resolver config/proxy-defaults config/terminating-gateway config/ingress-gateway
		acl/tokens acl/policies acl/roles acl/auth-methods acl/binding-rules acl/blocks operator/autopilot/configuration`) {
		a := harness.Good(m.request(c, &httpRow{method: http.MethodGet, path: "/v1/" + path}, &bearer{secret: lab.RootToken}, ""))(m.t)
		if a.status != http.StatusOK {
			m.t.Fatalf("GET %s: %d %s", path, a.status, a.body)
		}
		fmt.Fprintln(&all, path, a.body)
	}
	return all.String()
}
