package dns

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"

	"consul.internal/test/harness"
)

// TestFlush runs a server and a client agent in dc1, and a server in dc2. Their recursor is an agent with the domain "example".
func TestFlush(t *testing.T) {
	var outside, client, remote harness.Agent
	outside.Start(t, "-dev", "-node=www", "-domain=example", `-hcl=dns_config { node_ttl = "1h" }`)
	recursor := "-recursor=" + net.JoinHostPort(outside.Addr, "8600")
	s := &session{t: t}
	s.Start(t, "-server", "-bootstrap", "-data-dir=data", "-node=server", recursor)
	client.Start(t, "-data-dir=data", "-node=client", "-retry-join="+s.Addr, "-retry-interval=1s", recursor)
	remote.Start(t, "-server", "-bootstrap", "-data-dir=data", "-datacenter=dc2", "-retry-join-wan="+s.Addr, "-retry-interval-wan=1s", recursor)
	t.Setenv("CONSUL_HTTP_ADDR", net.JoinHostPort(client.Addr, "8500"))
	agents := []*harness.Agent{&s.Agent, &client, &remote}
	for _, a := range agents {
		harness.Eventually(t, "dc1 and dc2 know each other", func(ctx context.Context) error {
			_, one := a.Call(ctx, http.MethodGet, "/v1/catalog/nodes?dc=dc1", "")
			_, two := a.Call(ctx, http.MethodGet, "/v1/catalog/nodes?dc=dc2", "")
			return errors.Join(one, two)
		})
	}
	fill := func() {
		for _, a := range agents {
			r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(a.Addr, "8600"))
			}}
			harness.Eventually(t, "the outside name", func(ctx context.Context) error {
				_, err := r.LookupIP(ctx, "ip4", "www.node.example.")
				return err
			})
		}
	}
	left := func(counts ...string) {
		t.Helper()
		for i, a := range agents {
			s.run(0, "flush -http-addr="+net.JoinHostPort(a.Addr, "8500"), "this agent: "+counts[i])
		}
	}
	put := func(path, body string) {
		if _, err := client.Call(t.Context(), http.MethodPut, path, body); err != nil {
			t.Fatal(err)
		}
	}

	fill()
	s.run(0, "flush other.example", "this agent: 0")
	s.run(0, "flush Node.Example", "this agent: 1")
	left("1", "0", "1")

	fill()
	put("/v1/agent/reload", "") // with the same settings
	left("1", "1", "1")

	fill()
	put("/v1/event/fire/flush-dns", ".")
	s.run(0, "flush -all other.example", "dc1: 2 of 2 agents have confirmed. dc2: 1 of 1 agents")
	left("1", "1", "1")

	fill()
	s.run(0, "flush -all", "dc1: 2 of 2 agents have confirmed. dc2: 1 of 1 agents")
	left("0", "0", "0")

	s.run(1, "flush a..b", "is not a DNS name")
	s.run(1, "flush *.example", "always included")
}
