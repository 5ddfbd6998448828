//go:build !portable

package wire_test

import (
	"context"
	"net"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/rpc/mtu"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
)

// TestPathToOwnServerIsMeasured replaces a connection, as an agent does after a stall.
func TestPathToOwnServerIsMeasured(t *testing.T) {
	for role, port := range map[string]string{"client agent": "", "server": "127.0.0.1:0"} {
		t.Run(role, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			l := harness.Good(net.Listen("tcp", "127.0.0.1:0"))(t)
			context.AfterFunc(ctx, func() { _ = l.Close() })
			cfg := wire.DefaultConfig()
			cfg.Addr = port
			m := harness.Good(wire.New(cfg, wire.Deps{Logger: zap.NewNop(), Datacenter: "dc1"}))(t)
			defer m.Close()
			for range 2 {
				harness.Must(t, harness.Good(m.DialCallsIn(ctx, "dc1", l.Addr().String()))(t).Close())
			}
			for first := make([]byte, 1); first[0] != mtu.FirstByte; {
				c, err := l.Accept()
				if err != nil {
					t.Fatalf("got %v, want a probe of the packet size", err)
				}
				_, _ = c.Read(first) // a connection without data is no probe
				harness.Must(t, c.Close())
			}
		})
	}
}
