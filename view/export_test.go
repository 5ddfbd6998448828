package view

import "context"

// Used returns the number of subscriptions and names, and their memory in bytes.
func (b *Budget) Used() (subscriptions, names, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.subscribed), len(b.bytes), b.total
}

// Session is like Subscribe, but its session has a blocking Recv.
func (r *Relay) Session(ctx context.Context, limit *Detour) (Session, error) {
	return sessionOf(newPollSession(ctx, r.cfg.Heartbeat, func(wake func()) (Subscriber, error) { return r.Subscribe(ctx, limit, wake) }))
}

// Split divides an event into the parts that are sent.
func Split(e Event) []Event { return split(e) }
