package daemon

import (
	"cmp"
	"context"
	"net"

	"consul.internal/agent/checker"
	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
)

// openChecker makes this agent run external checks, if its configuration says so.
func (d *Daemon) openChecker(life context.Context) error {
	cfg, p := d.settings.ExternalChecks, d.settings.Ports
	if !cfg.Enabled {
		return nil
	}
	agents := &checker.Agents{
		Ports: []int{p.DNS, p.DNSTLS, p.HTTP, p.HTTPS, p.HTTPSteered, p.GRPC, p.GRPCTLS, p.SerfLAN, p.SerfWAN, p.Server}, Own: net.InterfaceAddrs,
		Members: func() []catalog.Member { return append(d.pools.Members(false), d.pools.Members(true)...) },
	}
	c := checker.New(checker.Deps{
		Node: d.settings.Node.Name, Caller: d.caller, Logger: d.log.Named("checker"), Metrics: d.opts.Metrics,
		Token: func() string { return cmp.Or(d.latest.Load().ExternalChecks.Token, d.tokens.Agent()) },
		Run: func(ctx context.Context, task *extcheck.Task) extcheck.Result {
			guard := extcheck.Guard{Allow: d.latest.Load().ExternalChecks.Allow, IsAgent: agents.Has}
			return checks.Guarded(ctx, task, guard.Judge)
		},
	})
	d.sources.Add("external-checks", c.Status)
	d.onClose("checker", c.Close)
	return c.Open(life)
}
