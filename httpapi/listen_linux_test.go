//go:build !portable

package httpapi

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"consul.internal/test/harness"
)

func TestPortOnIPv6IsReserved(t *testing.T) {
	free, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		harness.Unavailable(t, "the machine has no IPv6: %v", err)
	}
	harness.Must(t, free.Close())
	for name, c := range map[string]struct {
		host     string
		taken    bool // another program is there first
		reserved bool
	}{
		"127.0.0.1":                {host: "127.0.0.1", reserved: true},
		"another loopback address": {host: harness.Loopback(t)},
		"a port that is taken":     {host: "127.0.0.1", taken: true},
	} {
		t.Run(name, func(t *testing.T) {
			port := harness.Port(t)
			twin := "[::1]:" + port
			listen := func() error {
				l, err := net.Listen("tcp", twin)
				if err != nil {
					return err
				}
				return l.Close()
			}
			s := newTestServer(t, &fakeCaller{}, func(cfg *Config) { cfg.Addrs = []string{c.host + ":" + port} })
			if c.taken {
				other := harness.Good(net.Listen("tcp", twin))(t)
				harness.Must(t, s.Open(t.Context()), other.Close())
			} else {
				harness.Must(t, s.Open(t.Context()))
			}
			if err := listen(); errors.Is(err, syscall.EADDRINUSE) != c.reserved {
				t.Errorf("listening at %s returned %v, want it reserved: %t", twin, err, c.reserved)
			}
			if _, err := net.Dial("tcp", twin); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("dialing %s returned %v, want a refusal", twin, err)
			}
			harness.Must(t, s.Close(t.Context()), listen())
		})
	}
}
