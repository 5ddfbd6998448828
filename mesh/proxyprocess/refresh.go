package proxyprocess

import (
	"cmp"
	"context"
	"slices"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/mesh/proxy"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// reconnectTime is how long a running proxy may take to find a restarted agent.
const reconnectTime = 3 * beat

// refreshRequest is the argument of methodRefresh.
type refreshRequest struct {
	Change     arrival.Change
	Datacenter string // the agent's
}

// Refresh reports whether each proxy process that accepts connections has a change. Call it when the agent's views have the change.
func (f *Feed) Refresh(ctx context.Context, datacenter string, change *arrival.Change) bool {
	all := f.connected()
	if len(all) == 0 {
		f.mu.Lock()
		defer f.mu.Unlock()
		return !f.opened.IsZero() && time.Since(f.opened) > reconnectTime
	}
	for _, c := range all {
		var has bool
		if !c.status.Retired && (c.call(ctx, methodRefresh, refreshRequest{*change, datacenter}, &has) != nil || !has) {
			return false
		}
	}
	return true
}

// refresh serves methodRefresh.
func (p *Process) refresh(ctx context.Context, running *proxy.Proxy, in *refreshRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, rpc.AgentAnswerTime)
	defer cancel()
	pushed := sleep.Poll(ctx, func() bool { return !slices.ContainsFunc(p.memory.answers(), in.isMissingFrom) })
	return pushed && running.Refresh(ctx, &in.Change)
}

func (in *refreshRequest) isMissingFrom(a *answer) bool {
	var drains []*catalog.Drain
	if a.Mesh != nil && a.Mesh.Resolver != nil {
		drains = a.Mesh.Resolver.Drains
	}
	return in.Change.IsMissingFrom(cmp.Or(a.Key.Datacenter, in.Datacenter), a.Instances, drains)
}
