package daemon

import (
	"context"

	"consul.internal/dnsserver"
	"consul.internal/dnsserver/routing"
	"consul.internal/model/dnszone"
)

// publishZones lists the agent's domains and zones for the machine's resolver, until ctx is done.
func (d *Daemon) publishZones(ctx context.Context) {
	if d.settings.Paths.DataDir == "" {
		return
	}
	p := &routing.Publisher{
		DataDir: d.settings.Paths.DataDir, Datacenter: d.settings.Node.Datacenter, Source: d.views.all, Logger: d.log.Named("dns"),
		Local: func() ([]string, *dnszone.List) {
			return []string{d.settings.DNS.Domain, d.settings.DNS.AltDomain}, dnsserver.NewDirect(d.dns).ForwardZones()
		},
		Replies: func() routing.Replies {
			stats := d.dns.Stats()
			return routing.Replies{Failed: stats.Failed(), Cut: stats.Truncated}
		},
	}
	d.wg.Go(func() { p.Run(ctx) })
}
