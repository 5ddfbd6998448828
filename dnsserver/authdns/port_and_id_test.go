package authdns_test

import (
	"testing"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/roster"
)

func TestDatacenterNamedPort(t *testing.T) {
	opt := authdns.Options{Datacenters: roster.Of("dc1", "port")}
	opt.Domain, opt.Datacenter = "consul.", "dc1"
	z := authdns.New(opt, nil, nil)
	for name, want := range map[string][4]string{
		"web.service.port":               {"service", "web", "", "port"},
		"web.service.port.dc":            {"service", "web", "", "port"},
		"web.service.http.port.port":     {"service", "web", "http", "port"},
		"web.service.port.port.port.dc":  {"service", "web", "port", "port"},
		"web.service.query.port":         {"query", "web.service", "", "port"},
		"web.service.node.port.dc":       {"node", "web.service", "", "port"},
		"web.service.query.port.port.dc": {"service", "web", "query", "port"},
		"_web._tcp.port":                 {"service", "web", "", "port"},
		"service.port":                   {"empty", "", "", "port"},
		"port.dc":                        {"empty", "", "", "port"},
	} {
		n := z.Parse(name + ".consul.")
		if got := [4]string{n.Kind.String(), n.Label, n.PortName, n.Datacenter}; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
