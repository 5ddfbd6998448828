package httpapi

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// TestSharedEncoding checks that each request gets the instances of its own read, in the form that it asks for.
func TestSharedEncoding(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection drops the shared encodings
	instance := func(node string) *catalog.Instance {
		return &catalog.Instance{Node: &catalog.Node{Name: node}, Service: &catalog.Service{ID: strings.Repeat("x", edge.GzipFrom)}}
	}
	a, b, c, d := instance("a"), instance("b"), instance("c"), instance("d")
	var read []*catalog.Instance
	s := newTestServer(t, &fakeCaller{answer: func(_ context.Context, _ string, _, out any) error {
		out.(*rpc.InstancesReply).Instances = slices.Clone(read)
		return nil
	}}, nil)
	ask := func(query, encoding string) (nodes string, indented bool) {
		resp := do(s, "GET", "/v1/health/service/web"+query, "", "Accept-Encoding", encoding)
		var body io.Reader = resp.Body
		var err error
		if encoding == "gzip" {
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatal(err)
			}
		}
		var got []*catalog.Instance
		data, err := io.ReadAll(body)
		if err != nil || json.Unmarshal(data, &got) != nil {
			t.Fatalf("body = %.100q, %v; want a JSON list of instances", data, err)
		}
		for _, i := range got {
			nodes += i.Node.Name
		}
		return nodes, slices.Contains(data, '\n')
	}
	for want, instances := range map[string][]*catalog.Instance{"abd": {a, b, d}, "acd": {a, c, d}, "ad": {a, d}, "dba": {d, b, a}} {
		read = instances
		for _, query := range []string{"", "?pretty", ""} {
			for _, encoding := range []string{"gzip", "", "gzip"} {
				if got, indented := ask(query, encoding); got != want || indented != (query != "") {
					t.Errorf("%q with the encoding %q: nodes %s, indented %v; want %s", query, encoding, got, indented, want)
				}
			}
		}
	}
	last := read[0].Node
	before := last.Name
	last.Name = "changed" // no record of the state changes in place, so only a second encoding shows this
	if got, _ := ask("", ""); !strings.HasPrefix(got, before) {
		t.Errorf("the same instances were encoded again: %s", got)
	}
}
