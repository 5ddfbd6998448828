package guard

import (
	"context"
	"fmt"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// dryRunPeriod is the window in which each caller is logged at most once per kind of permission.
	// It is also the interval between reviews of the agent's own tokens.
	dryRunPeriod = time.Minute
	// dryRunLines is the maximum number of callers logged per period, which also bounds memory use.
	dryRunLines = 50
)

// DryRun counts and logs requests that succeed only because the default ACL policy is "allow".
type DryRun struct {
	log     *zap.Logger
	metrics *metrics.Registry

	mu     sync.Mutex
	since  time.Time // start of the period
	logged map[dryRunKey]bool
}

// dryRunKey deduplicates log lines. It omits resource names and paths, so that one busy caller
// cannot exhaust dryRunLines.
type dryRunKey struct{ accessor, permission, node, address string }

func NewDryRun(log *zap.Logger, m *metrics.Registry) *DryRun { return &DryRun{log: log, metrics: m} }

// Report records that the current request would lack permission p under a default policy of "deny".
func (r *DryRun) Report(ctx context.Context, accessor string, p acl.Permission) {
	kind := p.Kind()
	r.metrics.Counter(metrics.ACLWouldDeny, metrics.Label{Name: "permission", Value: kind}).Add(1)
	from := rpc.OriginFrom(ctx)
	if source := rpc.SourceFrom(ctx); from.Node == "" && source.IsValid() {
		from.Address = source.String() // the caller has ACLs disabled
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
		r.log.Warn("further callers that acl.default_policy deny would refuse are not logged in this minute; the metric " +
			metrics.ACLWouldDeny + " counts them")
	}
}

// admit decides whether to log key. It returns the number of lines logged in this period including
// this one, or 0 if key is a duplicate or the limit has been reached.
func (r *DryRun) admit(key dryRunKey) int {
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
