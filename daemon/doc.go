// Package daemon assembles, starts and stops one agent from its settings. It wires the
// components together and decides their startup order. Signals, terminals and exit codes are
// handled by cmd/consul.
//
// On a server, a request passes through these Callers, outermost first:
//
//   - callmetrics.Client counts it.
//   - readcache.Local and readcache.Replies handle reads with ?cached.
//   - ratelimit.Limiter and ratelimit.OutgoingLimiter apply rate limits.
//   - federation.Router sends it to this server, the leader or a remote datacenter.
//   - callmetrics.Server times it.
//   - server.Server executes it.
//
// Requests from other agents enter at the router: rpc/remote → ratelimit.Limiter →
// federation.Router.Relay → callmetrics.Server → server.Server. On a client agent, readcache.View
// answers what it can from the local view. Everything else passes through readcache.Replies and readcache.Watchers, and the router
// sends it to a server.
//
// Some components depend on each other. One that needs a component created later gets it by a
// method, such as server.Server.Attach, or through a function that reads the Daemon's field at call time.
package daemon
