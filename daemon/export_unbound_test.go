package daemon

import (
	"context"
	"net/http"

	"consul.internal/dnsserver"
	"consul.internal/httpapi"
	"consul.internal/model/trust"
)

// Unbound returns the DNS and HTTP servers of an open agent whose ports are disabled. They are wired
// as usual and have no sockets, because fake time stands still while a goroutine waits for one.
func (d *Daemon) Unbound(ctx context.Context) (dnsserver.Direct, http.Handler, error) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d.onClose("DNS helpers", func() error { cancel(); return nil })
	cfg := d.settings.DNS
	cfg.Addrs = []string{"127.0.0.1:0"} // New wants an address; only Open would bind it
	var err error
	d.dns, err = dnsserver.New(cfg, d.dnsDeps(life))
	if err != nil {
		return dnsserver.Direct{}, nil, err
	}
	d.onClose("DNS server", d.dns.Close)
	d.trackReadiness(life)
	d.publishZones(life)
	api, err := httpapi.New(d.settings.HTTP, d.httpDeps())
	if err != nil {
		return dnsserver.Direct{}, nil, err
	}
	d.saveLocalSecret(life, nil)
	return dnsserver.NewDirect(d.dns), api.Handler(), nil
}

// LocalSecret returns "" unless the agent is enrolled.
func (d *Daemon) LocalSecret() string {
	if d.root == nil {
		return ""
	}
	return d.root.Secret
}

// Subscribers returns how many push sessions for the names of a datacenter this agent serves, and whether it has one itself.
func (d *Daemon) Subscribers(datacenter string) (served int, subscribes bool) {
	switch {
	case datacenter != d.settings.Node.Datacenter:
		stats, _ := d.views.all.Stats(datacenter) // zero without a mirror
		return stats.Relayed, stats.Connected
	case d.views.feed != nil:
		return d.views.feed.Stats().Sessions, false
	}
	return 0, d.views.names.Stats().Connected
}

// EnrolmentStatus returns the status that GET /v1/agent/enrolment serves, without checking a token.
func (d *Daemon) EnrolmentStatus() trust.Status { return d.enrolmentStatus() }
