// Package daemon assembles, starts and stops one agent from its settings. It wires the
// components together and decides their startup order. Signals, terminals and exit codes are
// handled by cmd/consul.
//
// On a server, a request passes through these Callers, outermost first:
//
//   - clientMetrics counts it.
//   - callLimits.wrap applies rate limits.
//   - federation.Router sends it to this server, the leader or a remote datacenter.
//   - serverMetrics times it.
//   - server.Server executes it.
//
// Requests from other agents enter at the router: rpc/remote → callLimits.others →
// federation.Router.Relay → serverMetrics → server.Server. On a client agent, cachedHealth
// answers what it can from the local view, and the router sends everything else to a server.
//
// Some components depend on each other. One that needs a component created later is given a small
// adapter, such as remoteCaller, which reads the Daemon's field at call time.
package daemon
