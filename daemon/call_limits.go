package daemon

import (
	"consul.internal/configs"
	"consul.internal/rpc/ratelimit"
)

// callLimits rate-limits this agent's incoming requests and its outgoing RPCs to servers.
type callLimits struct {
	requests *ratelimit.Limiter
	outgoing *ratelimit.OutgoingLimiter
}

// rpcParts limits connections from other agents to 1/rpcParts of the open file limit. The share is
// large because every client agent holds a connection. Together with the HTTP and DNS shares, it
// still leaves room for logs, snapshots and outgoing connections.
const rpcParts = 2

func (d *Daemon) newCallLimits() callLimits {
	l := &d.settings.Limits
	return callLimits{
		requests: ratelimit.New(requestLimits(l), ratelimit.Deps{
			Log: d.log.Named("server").Named("rpc-rate-limit"), Metrics: d.opts.Metrics,
			IsLeader: func() bool { return d.store != nil && d.store.IsLeader() },
		}),
		outgoing: ratelimit.NewOutgoing(l.RPCRate, l.RPCMaxBurst, d.opts.Metrics),
	}
}

func requestLimits(l *configs.Limits) ratelimit.Config {
	r := l.Requests
	return ratelimit.Config{
		Mode: ratelimit.Mode(r.Mode), ReadRate: r.ReadRate, WriteRate: r.WriteRate,
		SourceReadRate: r.SourceReadRate, SourceWriteRate: r.SourceWriteRate,
	}
}

// reload applies the limits that can change while the agent runs.
func (o *callLimits) reload(l *configs.Limits) {
	o.requests.Reload(requestLimits(l))
	o.outgoing.Reload(l.RPCRate, l.RPCMaxBurst)
}
