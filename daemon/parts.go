package daemon

import (
	"consul.internal/agent"
	"consul.internal/agent/guard"
	"consul.internal/agent/identity"
	"consul.internal/agent/tokens"
	"consul.internal/agent/usage"
	"consul.internal/dnsserver"
	"consul.internal/federation/pools"
	"consul.internal/httpapi"
	"consul.internal/internal/memory"
	"consul.internal/internal/metrics"
	"consul.internal/internal/tlsx"
	"consul.internal/mesh/leaf"
	"consul.internal/model/arrival"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/store"
	"consul.internal/view"
	"consul.internal/view/datacenters"
	"consul.internal/wan/paths"
)

// Parts are the components of an open agent. The scenarios and the simulation inspect an agent through them. A component is nil
// if the agent's role or configuration leaves it out.
type Parts struct {
	Caller  rpc.Caller
	Local   *agent.Local
	Views   *datacenters.Views
	Pools   *pools.Pools
	Tokens  *tokens.Store
	Guard   *guard.Guard
	Leaves  *leaf.Manager
	TLS     *tlsx.Settings
	DNS     *dnsserver.Server
	HTTP    *httpapi.Server
	Metrics *metrics.Registry
	Lookups *usage.Table
	Memory  *memory.Replies

	Primary   func() string
	HasLeader func() bool
	// ConfirmedDrains returns the drains whose replacements the agent keeps fetching.
	ConfirmedDrains func() []arrival.Change

	// Only client agents have a Mirror of their own datacenter.
	Mirror *view.Mirror

	// These are for servers.
	Store              *store.Store
	Operations         *server.Server
	Feed               *view.Feed
	Paths              *paths.Paths
	FederationProblems func() []condition.FederationProblem

	// These are for enrolled agents.
	Keeper          *identity.Keeper
	Root            *httpapi.Root
	EnrolmentStatus func() trust.Status
}

// Parts returns the agent's components. It must be called after Open.
func (d *Daemon) Parts() Parts {
	return Parts{
		Caller: d.caller, Local: d.local, Views: d.views.all, Pools: d.pools, Tokens: d.tokens, Guard: d.guard, Leaves: d.leaves,
		TLS: d.tls, DNS: d.dns, HTTP: d.http, Metrics: d.opts.Metrics, Primary: d.primary, HasLeader: d.hasLeader(), Mirror: d.views.names,
		Store: d.store, Operations: d.srv, Feed: d.views.feed, Paths: d.paths, FederationProblems: d.federationProblems,
		Lookups: d.lookups, ConfirmedDrains: d.confirmedDrains, Keeper: d.keeper, Root: d.root, EnrolmentStatus: d.enrolmentStatus,
		Memory: d.memory,
	}
}
