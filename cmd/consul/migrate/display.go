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

// Display lets other commands print and apply copy plans with the same output as "consul migrate".
type Display struct {
	To *clustercopy.Cluster
	m  *migration
}

// NewDisplay returns a Display for the cluster that cfg points to. The caller must have passed cfg to c.OpenWith first.
func NewDisplay(c *command.Command, cfg *api.Config, prune, verbose bool) *Display {
	m := &migration{Command: c, timeout: defaultTimeout, dryRun: true, prune: prune, verbose: verbose}
	return &Display{To: m.cluster("cluster", clientOf(cfg)), m: m}
}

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

// Show prints a summary table of the plans, followed by their changes. It returns the number of blocked changes.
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

// Apply applies p with a progress bar. It prints the changes that the cluster refused, and returns their number.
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
