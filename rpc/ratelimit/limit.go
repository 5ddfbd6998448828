package ratelimit

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"go.uber.org/zap"
)

// Mode determines how requests that exceed a rate limit are handled.
type Mode string

const (
	Disabled   Mode = "disabled"   // nothing is counted
	Permissive Mode = "permissive" // excess requests are counted and logged, but allowed
	Enforcing  Mode = "enforcing"  // excess requests are rejected
)

// Config holds a server's rate limits in requests per second. A negative rate disables a limit.
// The burst size is one second's worth of requests.
type Config struct {
	Mode            Mode
	ReadRate        float64 // for all clients together
	WriteRate       float64
	SourceReadRate  float64 // for each client address
	SourceWriteRate float64
}

type Deps struct {
	Log     *zap.Logger
	Metrics *metrics.Registry
	// IsLeader reports whether this server is the leader.
	IsLeader func() bool
}

const (
	// Clients match on these error texts. The first means that another server may be able to
	// answer; the second means that only this server, the leader, can.
	exceeded         = "rate limit exceeded, try again later or against a different server"
	exceededOnLeader = "rate limit exceeded for operation that can only be performed by the leader, try again later"
	// logsPerSecond bounds the log lines about refused requests.
	logsPerSecond = 10
)

// Limiter rate-limits a server's incoming requests.
type Limiter struct {
	deps    Deps
	logRate *connlimit.Rate
	limits  atomic.Pointer[rates]
}

// rates holds the rate limiters built from one Config.
type rates struct {
	cfg         Config
	read, write class
}

// class holds the limiters for one class of requests: reads or writes.
type class struct {
	name    string
	total   *connlimit.Rate
	sources *connlimit.Sources
}

func New(cfg Config, deps Deps) *Limiter {
	q := &Limiter{deps: deps, logRate: connlimit.NewRate(logsPerSecond, 0)}
	q.Reload(cfg)
	return q
}

// Reload replaces the limits. If cfg is unchanged, the limiters keep their state.
func (q *Limiter) Reload(cfg Config) {
	if old := q.limits.Load(); old != nil && old.cfg == cfg {
		return
	}
	q.limits.Store(&rates{
		cfg:   cfg,
		read:  class{"read", connlimit.NewRate(cfg.ReadRate, 0), connlimit.NewSources(cfg.SourceReadRate)},
		write: class{"write", connlimit.NewRate(cfg.WriteRate, 0), connlimit.NewSources(cfg.SourceWriteRate)},
	})
}

// exempt reports whether an operation bypasses rate limiting because it is needed to run or
// repair the cluster.
func exempt(method string) bool {
	noun, _, _ := strings.Cut(method, ".")
	switch noun {
	case "Raft", "Status", "Pool", "Operator":
		return true
	}
	return false
}

// reads reports whether a request is a read.
func reads(method string, in any) bool {
	switch method {
	case "ACL.Resolve", "ACL.Permitted", "ACL.Replication", "Snapshot.Save":
		return true
	}
	return rpc.ReadOf(in) != nil
}

// Allow counts a request and returns an error if it exceeds an enforced limit.
func (q *Limiter) Allow(ctx context.Context, method string, in any) error {
	r := q.limits.Load()
	if (r.cfg.Mode != Permissive && r.cfg.Mode != Enforcing) || exempt(method) {
		return nil
	}
	c := &r.write
	if reads(method, in) {
		c = &r.read
	}
	now, from := time.Now(), rpc.SourceFrom(ctx)
	var kind string
	switch { // check the per-client limit first, so that one client cannot exhaust the global limit
	case !c.sources.Allow(from, now):
		kind = "source/" + c.name
	case !c.total.Allow(now):
		kind = "global/" + c.name
	default:
		return nil
	}
	q.report(method, from, kind, r.cfg.Mode, now)
	if r.cfg.Mode == Permissive {
		return nil
	}
	opts := rpc.ReadOf(in)
	anyServer := opts != nil && (opts.Consistency == rpc.Stale || opts.Cached)
	if !anyServer && q.deps.IsLeader() {
		return fault.Newf(fault.Overloaded, exceededOnLeader)
	}
	return fault.Newf(fault.RateLimited, exceeded)
}

// report records a request that exceeded a limit and logs it, subject to logsPerSecond.
func (q *Limiter) report(method string, from netip.Addr, kind string, mode Mode, now time.Time) {
	q.deps.Metrics.Counter(metrics.RPCLimitExceeded, metrics.Label{Name: "limit_type", Value: kind},
		metrics.Label{Name: "op", Value: method}, metrics.Label{Name: "mode", Value: string(mode)}).Inc()
	if !q.logRate.Allow(now) {
		q.deps.Metrics.Counter(metrics.RPCLimitLogDropped).Inc()
		return
	}
	q.deps.Log.Debug("RPC exceeded allowed rate limit", zap.String("rpc", method), zap.Stringer("source_addr", from),
		zap.String("limit_type", kind), zap.Bool("limit_enforced", mode == Enforcing))
}

// Caller wraps next so that its calls are subject to q's limits.
func (q *Limiter) Caller(next rpc.Caller) rpc.Caller { return &caller{q, next} }

type caller struct {
	q    *Limiter
	next rpc.Caller
}

func (c *caller) Call(ctx context.Context, method string, in, out any) error {
	if err := c.q.Allow(ctx, method, in); err != nil {
		return err
	}
	return c.next.Call(ctx, method, in, out)
}

// Handler wraps next so that its calls are subject to q's limits. Streams are exempt: they are
// few and long-lived, and have their own limits.
func (q *Limiter) Handler(next remote.Handler) remote.Handler { return handler{next, q} }

type handler struct {
	remote.Handler
	q *Limiter
}

func (h handler) Call(ctx context.Context, method string, in, out any) error {
	if err := h.q.Allow(ctx, method, in); err != nil {
		return err
	}
	return h.Handler.Call(ctx, method, in, out)
}
