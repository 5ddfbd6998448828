package ratelimit

import (
	"context"
	"sync/atomic"
	"time"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
)

// OutgoingLimiter limits the requests that an agent sends to servers.
type OutgoingLimiter struct {
	metrics *metrics.Registry
	limit   atomic.Pointer[outgoingRate]
}

type outgoingRate struct {
	perSecond float64
	burst     int
	rate      *connlimit.Rate
}

// NewOutgoing returns a limiter with the given rate and burst size. A negative rate disables
// limiting.
func NewOutgoing(perSecond float64, burst int, m *metrics.Registry) *OutgoingLimiter {
	o := &OutgoingLimiter{metrics: m}
	o.Reload(perSecond, burst)
	return o
}

// Reload replaces the rate and burst size. If both are unchanged, the limiter keeps its state.
func (o *OutgoingLimiter) Reload(perSecond float64, burst int) {
	if old := o.limit.Load(); old != nil && old.perSecond == perSecond && old.burst == burst {
		return
	}
	o.limit.Store(&outgoingRate{perSecond, burst, connlimit.NewRate(perSecond, burst)})
}

// Caller wraps next so that its calls are subject to o's limit.
func (o *OutgoingLimiter) Caller(next rpc.Caller) rpc.Caller { return &limitedCaller{o, next} }

type limitedCaller struct {
	o    *OutgoingLimiter
	next rpc.Caller
}

func (c *limitedCaller) Call(ctx context.Context, method string, in, out any) error {
	if !c.o.limit.Load().rate.Allow(time.Now()) {
		c.o.metrics.Counter(metrics.ClientRPCExceeded).Inc()
		return fault.Newf(fault.RateLimited, "RPC rate limit exceeded")
	}
	return c.next.Call(ctx, method, in, out)
}
