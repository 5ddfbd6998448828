package daemon

import (
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"consul.internal/federation"
	"consul.internal/rpc/wire"
	"consul.internal/test/memnet"
	"consul.internal/test/stubs"
)

func TestDialRechecksServersWithoutCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const addr = "10.0.0.1:8300"
		network := memnet.New(1)
		defer network.Close()
		l, err := network.Host("10.0.0.1").Listen(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		mux, err := wire.New(wire.DefaultConfig(), stubs.Wire(wire.Deps{Logger: zap.NewNop(), Network: network.Host("10.0.0.2")}))
		if err != nil {
			t.Fatal(err)
		}
		if err := mux.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer mux.Close()
		for name, tt := range map[string]struct {
			server federation.Server
			want   string
		}{
			"no greeting":    {federation.Server{Addr: addr, Datacenter: "dc2"}, addr},
			"no cluster yet": {federation.Server{Addr: addr, Datacenter: "dc2", Handshakes: true}, addr},
			"a cluster":      {federation.Server{Addr: addr, Datacenter: "dc2", Handshakes: true, Cluster: "c"}, ""},
			"own datacenter": {federation.Server{Addr: addr, Datacenter: "dc1"}, ""},
			"a closed port":  {federation.Server{Addr: "10.0.0.1:1", Datacenter: "dc2"}, ""},
		} {
			var got string
			if c, err := callDialer(mux, "dc1", func(addr string) { got = addr })(t.Context(), tt.server); err == nil {
				_ = c.Close()
			}
			if got != tt.want {
				t.Errorf("%s: rechecked %q, want %q", name, got, tt.want)
			}
		}
	})
}
