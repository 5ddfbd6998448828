package daemon

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// dryRunPeriod is how often one caller is logged for one kind of permission, and how often
	// the agent's own tokens are reviewed.
	dryRunPeriod = time.Minute
	// dryRunLines bounds the lines of one period, and with them the memory.
	dryRunLines = 50
)

// dryRun counts and logs what succeeds only because the default policy is allow.
type dryRun struct {
	log     *zap.Logger
	metrics *metrics.Registry
	on      atomic.Bool // the default policy is allow

	mu     sync.Mutex
	since  time.Time // start of the period
	logged map[dryRunKey]bool
}

// dryRunKey has no names or paths, so that one busy caller cannot use up all lines.
type dryRunKey struct{ accessor, permission, node, address string }

// report records a permission that the request of ctx would lack under deny.
func (r *dryRun) report(ctx context.Context, accessor string, p acl.Permission) {
	kind := p.Kind()
	r.metrics.Counter(metrics.ACLWouldDeny, metrics.Label{Name: "permission", Value: kind}).Add(1)
	from := rpc.OriginFrom(ctx)
	if source := rpc.SourceFrom(ctx); from.Node == "" && source.IsValid() {
		from.Address = source.String() // an agent of an earlier release, or one without ACLs
	}
	line := r.admit(dryRunKey{accessor, kind, from.Node, from.Address})
	if line == 0 {
		return
	}
	fields := []zap.Field{zap.String("accessor", accessor), zap.String("permission", kind)}
	if p.Scope != acl.OneName {
		p.Name += "*"
	}
	for _, f := range [][2]string{{"resource", p.Name}, {"node", from.Node}, {"address", from.Address}, {"request", from.Request}} {
		if f[1] != "" {
			fields = append(fields, zap.String(f[0], fmt.Sprintf("%.256s", f[1])))
		}
	}
	r.log.Warn("default_policy deny would refuse or filter this; give the caller a token with the permission", fields...)
	if line == dryRunLines {
		r.log.Warn("further callers that acl.default_policy deny would refuse are not logged in this minute; the metric " + metrics.ACLWouldDeny + " counts them")
	}
}

// admit returns the number of a key's line in this period, or 0 if it must not be logged.
func (r *dryRun) admit(key dryRunKey) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.since) >= dryRunPeriod {
		r.since, r.logged = time.Now(), map[dryRunKey]bool{}
	}
	if r.logged[key] || len(r.logged) == dryRunLines {
		return 0
	}
	r.logged[key] = true
	return len(r.logged)
}

// reportDuties adds the agent's own work to the dry run, until ctx ends. DNS queries and
// services that do not change cause no request that could be observed.
func (d *Daemon) reportDuties(ctx context.Context) {
	for sleep.For(ctx, dryRunPeriod); ctx.Err() == nil; sleep.For(ctx, dryRunPeriod) {
		if !d.dryRun.on.Load() {
			continue
		}
		review, err := d.reviewTokens(ctx)
		if err != nil {
			continue // other parts log that the servers do not answer
		}
		for _, duty := range review.Duties {
			if duty.Refused {
				continue // it fails already, and is logged where it does
			}
			for _, p := range duty.Lacks {
				d.dryRun.report(rpc.WithOrigin(ctx, rpc.Origin{Node: review.Node, Request: duty.What}), duty.Accessor, p)
			}
		}
	}
}
