package migrate

import (
	"context"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
)

// defaultTimeout limits each request.
const defaultTimeout = 2 * time.Minute

// Display shows and applies the plans of another command as "consul migrate" does.
type Display struct {
	To *clustercopy.Cluster
	m  *migration
}

// NewDisplay returns a Display for the cluster of cfg, which c.OpenWith has filled in.
func NewDisplay(c *command.Command, cfg *api.Config, prune, verbose bool) *Display {
	m := &migration{Command: c, timeout: defaultTimeout, dryRun: true, prune: prune, verbose: verbose}
	return &Display{To: m.cluster("cluster", clientOf(cfg)), m: m}
}

// clientOf returns a client for the agent of cfg.
func clientOf(cfg *api.Config) consulhttp.Client {
	client := consulhttp.Client{
		URL: cfg.Scheme + "://" + cfg.Address + cfg.PathPrefix, Token: cfg.Token, Datacenter: cfg.Datacenter,
		Transport: cfg.HttpClient.Transport,
	}
	if strings.HasPrefix(cfg.Address, "/") { // a Unix socket, which the transport dials
		client.URL = "http://localhost"
	}
	return client
}

// Show prints the table of the plans and their changes, and returns how many of those are blocked.
func (d *Display) Show(plans []*clustercopy.Plan) (blocked int) {
	d.m.printPlan(plans)
	return d.m.printChanges(plans, nil, clustercopy.Blocked)
}

// Writes returns the number of changes that Apply performs for p.
func (d *Display) Writes(p *clustercopy.Plan) int {
	n := p.Count(clustercopy.Create, clustercopy.Update)
	if d.m.prune {
		n += p.Count(clustercopy.Extra)
	}
	return n
}

// Apply applies p with a progress bar, names the changes that the cluster has refused, and returns their number.
func (d *Display) Apply(ctx context.Context, p *clustercopy.Plan) (refused int, err error) {
	bar := &bar{w: d.m.Err, mu: &d.m.stderr, name: p.Kind.Name, total: d.Writes(p)}
	if bar.total == 0 {
		return 0, nil
	}
	err = p.Apply(ctx, d.To, d.m.prune, bar.set)
	bar.end()
	for _, c := range p.Changes {
		if c.Err != nil && !clustercopy.Fatal(c.Err) {
			refused++
			d.m.Say("%s: %s %q: %s", clustercopy.Blocked, p.Kind.Name, c.Name, c.Err)
		}
	}
	return refused, err
}
