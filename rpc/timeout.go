package rpc

import (
	"context"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/roundtrip"
)

// WithTimeout is like context.WithTimeout, for calls that may reach another datacenter. The timeout suits a near one. A call to a
// far server adds the slack of its path, wherever on the way that server is chosen.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return deadline.WithTimeout(ctx, timeout, roundtrip.MaxSlack)
}
