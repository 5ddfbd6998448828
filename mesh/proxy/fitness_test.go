package proxy

import (
	"net"
	"testing"
	"time"

	"consul.internal/model/definition"
)

// A sidecar without intentions refuses everything, so its TCP check must fail.
func TestUnfitSidecarClosesItsPort(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond, Wait: 20 * time.Millisecond})
	addr := f.db(echo)
	listens := func() bool {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	}
	f.change(func() { delete(f.policies, "db") })
	f.logged("closes its port so that its check fails")
	f.until("the port to close", func() bool { return !listens() })
	if f.Set(f.instances[0].Service, definition.Sidecar{}, func() string { return "" }); listens() {
		t.Error("registering the sidecar again has opened its port")
	}
	f.write()
	f.until("the port to open", listens)
}

// An agent that leaves takes its services out of the catalog before the proxy hears of the leave.
func TestCallerOutsideTheCatalog(t *testing.T) {
	f := newFixture(t, Config{})
	f.db(echo)
	f.connected()
	f.change(func() { delete(f.policies, "web") })
	f.connected()
}

func TestRegisteredAgainKeepsConnections(t *testing.T) {
	f := newFixture(t, Config{Sweep: time.Hour})
	f.db(echo)
	c, svc := f.connected(), f.instances[0].Service
	f.Remove(svc.ID)
	f.sweep()
	f.Set(svc, definition.Sidecar{}, func() string { return "" })
	f.sweep()
	f.sweep()
	must(0, ping(c))

	other := *svc
	other.Proxy.DestinationServiceName = "web"
	f.Remove(svc.ID)
	f.Set(&other, definition.Sidecar{}, func() string { return "" })
	f.sweep()
	f.sweep()
	if ping(c) == nil {
		t.Error("the connection to db has survived, although its sidecar's ID now belongs to web")
	}
}
