package datacenters

import (
	"cmp"
	"context"
	"time"

	"consul.internal/internal/roundtrip"
	"consul.internal/view"
)

const (
	// serverSubscriptions is the maximum number of remote names that a server subscribes to. It is large
	// because a server subscribes on behalf of many agents.
	serverSubscriptions = 1 << 16
	// serverPending is the maximum number of remote subscriptions awaiting their first answer.
	serverPending = 4096
	// serverRetry is a server's maximum backoff when reconnecting to a remote datacenter. It is
	// short because servers are few and many agents depend on them.
	serverRetry = 250 * time.Millisecond
)

// Agent derives the limits and intervals of an agent's mirrors from its role.
type Agent struct {
	Server    bool
	ACL       bool
	Bytes     int           // memory for the names that were asked for; 0 keeps the default
	Token     func() string // returns the DNS token
	LostAfter time.Duration // how long a remote datacenter may be stale before failover skips it
	// MayShare, ReadsQueries and Blocked are copied to view.MirrorConfig. Only servers use them.
	MayShare     func(ctx context.Context, datacenter, own, subscriber string) (bool, error)
	ReadsQueries func(ctx context.Context, datacenter, subscriber string) bool
	Blocked      func(secret string) error
}

// Heartbeat returns the heartbeat interval that an agent requests for its subscriptions. Servers request a short interval, because
// they relay remote names and each hop adds to the age of the data. With this interval, data from a raft follower are at most 1.1 s
// old after two subscribing servers. Client agents use a longer interval, because there are many of them.
func Heartbeat(server bool) time.Duration {
	if server {
		return 400 * time.Millisecond
	}
	return time.Second
}

// NewBudget returns the Budget that all mirrors of the agent share.
func (a Agent) NewBudget() *view.Budget { return view.NewBudget(a.Limits()) }

// Limits returns the limits of that Budget.
func (a Agent) Limits() view.BudgetConfig {
	limits := view.DefaultBudgetConfig()
	limits.Bytes = cmp.Or(a.Bytes, limits.Bytes)
	if a.Server {
		limits.Subscriptions, limits.Names = serverSubscriptions, serverSubscriptions
	}
	return limits
}

// OwnMirror returns the configuration for a client agent's mirror of the local datacenter.
func (a Agent) OwnMirror(datacenter string) view.MirrorConfig {
	c := view.DefaultMirrorConfig(datacenter)
	c.Secret, c.Heartbeat, c.Zones, c.Queries = a.Token(), Heartbeat(a.Server), true, true
	// A large datacenter announces new names only once a second, so confirm misses with a server.
	// Limit the rate, because programs ask for the same missing names repeatedly.
	c.Confirm, c.ConfirmPause = 5, 10*time.Second
	return c
}

// RemoteMirror returns the configuration for the mirror of a remote datacenter. It satisfies Config.Mirror.
func (a Agent) RemoteMirror(datacenter string) view.MirrorConfig {
	c := view.RemoteMirrorConfig(datacenter)
	c.Secret, c.CheckSecret, c.Heartbeat = a.Token(), a.ACL, Heartbeat(a.Server)
	c.LostAfter, c.Relayed, c.Queries = a.LostAfter, !a.Server, true
	if a.Server {
		c.Pending, c.RetryMax, c.MayShare = serverPending, serverRetry, a.MayShare
		c.Blocked, c.ReadsQueries = a.Blocked, a.ReadsQueries
		c.Connect += roundtrip.MaxSlack // the router limits each route by its round trip
	}
	return c
}
