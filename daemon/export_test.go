package daemon

import (
	"context"

	"consul.internal/agent"
	"consul.internal/agent/guard"
	"consul.internal/agent/tokens"
	"consul.internal/dnsserver/authdns"
	"consul.internal/httpapi/edge"
	"consul.internal/lan"
	"consul.internal/mesh/leaf"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/link"
	"consul.internal/store"
	"consul.internal/view"
	"consul.internal/view/datacenters"
	"consul.internal/wan"
)

// These methods let tests reach the agent's parts without its HTTP and DNS listeners,
// which open real sockets even if the agent runs in an in-memory network.

func (d *Daemon) Caller() rpc.Caller           { return d.caller }
func (d *Daemon) Names() authdns.Source        { return d.views.all }
func (d *Daemon) Mirror() *view.Mirror         { return d.views.names }
func (d *Daemon) AllViews() *datacenters.Views { return d.views.all }
func (d *Daemon) Store() *store.Store          { return d.store }
func (d *Daemon) Local() *agent.Local          { return d.local }
func (d *Daemon) Tokens() *tokens.Store        { return d.tokens }
func (d *Daemon) Leaves() *leaf.Manager        { return d.leaves }
func (d *Daemon) Guard() *guard.Guard          { return d.guard }
func (d *Daemon) Routes() []edge.Route         { return d.http.Routes() }
func (d *Daemon) Pool() *lan.Pool              { return d.pools.LAN() }
func (d *Daemon) WAN() *wan.Pool               { return d.pools.WAN() }
func (d *Daemon) Links() *link.Links           { return d.paths.Links() }

// Execute runs a prepared query as the DNS server does.
func (d *Daemon) Execute(ctx context.Context, ask authdns.PreparedQuery) (authdns.Result, error) {
	return d.views.queries.Execute(ctx, ask)
}

// Datacenters lists the datacenters as the DNS server gets them.
func (d *Daemon) Datacenters() []string { return d.pools.CurrentDatacenters(d.hasLeader())() }

// Joining reports what authdns.Options.Joining does.
func (d *Daemon) Joining() bool { return d.pools.Joining() }

// Far reports what authdns.Options.Far does.
func (d *Daemon) Far() bool { return d.views.names != nil && d.views.names.Far() }

func (d *Daemon) ReloadUnchanged() error { return d.Reload(d.latest.Load()) }

// Primary returns the primary datacenter, as /v1/agent/self shows it.
func (d *Daemon) Primary() string { return process{d}.Self().Config["PrimaryDatacenter"].(string) }

// ReplicationStopped reports whether the primary holds other data.
func (d *Daemon) ReplicationStopped() bool { return d.srv.Replicator.ReplicationStopped() }

// PromotionProblems returns the server's problems with promotions.
func (d *Daemon) PromotionProblems() []condition.FederationProblem {
	return d.srv.Replicator.PromotionProblems()
}

// FederationProblems returns the faults between datacenters that this server reports.
func (d *Daemon) FederationProblems() []condition.FederationProblem { return d.federationProblems() }

// OpenOrder returns the names of the components in the order of their opening. They close in the reverse order.
func (d *Daemon) OpenOrder() (names []string) {
	for _, c := range d.closers {
		names = append(names, c.name)
	}
	return names
}

// Metrics returns the agent's metrics as Prometheus gets them.
func (d *Daemon) Metrics() string { return string(d.opts.Metrics.PrometheusText()) }

// Identity returns nil unless the agent is enrolled.
func (d *Daemon) Identity() *trust.Identity {
	if d.keeper == nil {
		return nil
	}
	return d.keeper.State().Identity
}
