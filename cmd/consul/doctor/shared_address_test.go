package doctor

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/cmd/consul/announce"
	"consul.internal/configs"
)

func TestAddressUnit(t *testing.T) {
	shared := []netip.Addr{netip.MustParseAddr("10.53.0.53")}
	const bird, keepalived = "/run/bird/bird.ctl", "/run/keepalived.pid"
	for _, c := range []struct {
		daemon, iface, priority string
		want                    Level
	}{
		{bird, "consul-ready", "100", OK}, {bird, "lo", "100", Fault}, {bird, "consul-ready", "0", Fault},
		{keepalived, "eth0", "50", OK}, {keepalived, "consul-stale", "50", Fault}, {"/run/other", "consul-ready", "100", Advice},
	} {
		p := &checker{machine: machine{root: t.TempDir(), now: func() time.Time { return time.Time{} }}}
		p.host.Interfaces = func() ([]configs.Interface, error) { return []configs.Interface{{Name: c.iface, Addrs: shared}}, nil }
		for _, path := range []string{p.etc(c.daemon), p.etc(announce.PriorityFile)} {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.priority), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if p.addressUnit(shared); findings(p.found)[0].Level != c.want {
			t.Errorf("%+v: got %+v", c, findings(p.found))
		}
	}
}
