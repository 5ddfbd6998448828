package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// TestInventoryInPages compares the lists that are read in pages with those from a server that ignores pages, as 0.8.0 does.
func TestInventoryInPages(t *testing.T) {
	server, _ := servertest.Open(t, true, 20*time.Second)
	for i := range 30 {
		r := servertest.Register(fmt.Sprintf("%c%d", "sS"[i%2], i%20), 80)
		r.Node.Name, r.Node.Meta = fmt.Sprintf("%c%d", "nN"[i%2], i), map[string]string{"odd": fmt.Sprint(i%7 > 0)}
		r.Service.Tags = []string{fmt.Sprint(i, strings.Repeat("t", 100_000))}
		if i == 3 {
			r.Service.Kind, r.Service.Proxy = "connect-proxy", catalog.Proxy{DestinationServiceName: "s8"}
		}
		servertest.Do(t, server, rpc.CatalogRegister, r)
	}
	serve := func(paged func(call int) bool) (read func(path string, zip bool) ([]byte, error), calls, largest *int) {
		calls, largest = new(int), new(int)
		_, addr := listening(t, &fakeCaller{answer: func(ctx context.Context, method string, in, out any) error {
			if *calls++; !paged(*calls) {
				in = &rpc.NodeRequest{ReadOptions: *rpc.ReadOf(in)}
			}
			defer func() { *largest = max(*largest, cpu.SizeOf(out)) }()
			return server.Call(ctx, method, in, out)
		}}, nil)
		return func(path string, zip bool) ([]byte, error) {
			*calls = 0
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v1/internal/ui/"+path, nil)
			if req.Close = true; !zip {
				req.Header.Set("Accept-Encoding", "identity")
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return nil, err
			}
			defer resp.Body.Close()
			return io.ReadAll(resp.Body)
		}, calls, largest
	}
	whole, _, _ := serve(func(int) bool { return false })
	paged, calls, largest := serve(func(int) bool { return true })
	mixed, _, _ := serve(func(call int) bool { return call == 1 })
	for _, path := range []string{"nodes", "nodes?pretty", "services", "services?pretty", "nodes?filter=Meta.odd==true",
		"services?filter=Meta.odd==true", "services?node-meta=odd:true"} {
		want, err := whole(path, false)
		if err != nil || !json.Valid(want) || len(want) < 2<<20 {
			t.Fatalf("GET %s = %.100s, %v; want a long list", path, want, err)
		}
		for name, read := range map[string]func(string, bool) ([]byte, error){"in pages": paged, "during an upgrade": mixed} {
			for _, zip := range []bool{false, true} {
				if got, err := read(path, zip); err != nil || !bytes.Equal(got, want) {
					t.Errorf("GET %s %s, with gzip %v, differs: %d bytes, want %d; error %v", path, name, zip, len(got), len(want), err)
				}
			}
		}
		if *calls < 2 || *largest > 2<<20 {
			t.Errorf("GET %s took %d calls with up to %d bytes, want several small ones", path, *calls, *largest)
		}
	}
}
