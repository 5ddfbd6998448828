package view

import (
	"context"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/boottime"
	"consul.internal/steer"
)

// MirrorConfig sets the ACL token, intervals and limits of a Mirror.
type MirrorConfig struct {
	Datacenter  string
	Secret      string // ACL token used for all subscriptions
	CheckSecret bool   // restrict a Relay to subscribers that use Secret or are approved by MayShare
	// MayShare reports whether data read with the mirror's ACL token may be relayed to a subscriber
	// that uses a different token. Errors have the same meaning as for FilterFunc. Optional.
	MayShare func(ctx context.Context, datacenter, own, subscriber string) (bool, error)
	// ReadsQueries reports whether such a subscriber may also have the list of prepared queries. Optional.
	ReadsQueries func(ctx context.Context, datacenter, subscriber string) bool
	// Blocked returns an error if the relay's datacenter has blocked a token. It must not wait. Optional.
	Blocked    func(secret string) error
	Wait       time.Duration // how long a lookup waits for a name that is not known yet; longer if the server is far away
	Heartbeat  time.Duration // expected time between server heartbeats
	StaleAfter time.Duration // age at which an answer counts as stale
	Idle       time.Duration // how long an unused name keeps its subscription
	Pending    int           // maximum number of names awaiting their first answer
	RetryMax   time.Duration // maximum reconnect backoff; raised in large datacenters (see MirrorDeps.Members)
	Connect    time.Duration // timeout for opening a session
	// Confirm is how many lookups per second may check with a server when a name is missing from
	// the name index, in case it was just registered. Zero disables these checks.
	Confirm int
	// ConfirmPause is the minimum interval between Confirm checks of the same name.
	ConfirmPause time.Duration
	// LostAfter is how long the mirror may be stale before its datacenter counts as lost, so that failover skips it. It is 0 for
	// the local datacenter, which is never lost.
	LostAfter time.Duration
	// Relayed is set if the mirror receives a remote datacenter's names through the local servers. While no local server is
	// reachable, the mirror cannot tell whether the remote datacenter is up.
	Relayed bool
	// Zones and Queries make the mirror subscribe to the lists of DNS zones and of prepared queries.
	Zones, Queries bool
}

// remote reports whether the mirrored datacenter is not the agent's own.
func (c *MirrorConfig) remote() bool { return c.LostAfter != 0 }

// DefaultMirrorConfig returns the default settings for mirroring the local datacenter.
func DefaultMirrorConfig(datacenter string) MirrorConfig {
	return MirrorConfig{
		Datacenter: datacenter,
		Wait:       100 * time.Millisecond, // acceptable for a local DNS query
		Heartbeat:  200 * time.Millisecond, // as in DefaultFeedConfig
		StaleAfter: steer.StaleAfter,
		Idle:       10 * time.Minute, // longer than the usual time between two uses of a name
		Pending:    1024,             // enough to absorb a burst of new names
		RetryMax:   time.Second,      // recover within a second of the servers coming back
		Connect:    time.Second,      // same rationale as RetryMax
	}
}

// RemoteMirrorConfig returns the default settings for mirroring a remote datacenter.
func RemoteMirrorConfig(datacenter string) MirrorConfig {
	c := DefaultMirrorConfig(datacenter)
	c.Wait, c.LostAfter = maxWait, steer.DefaultLostAfter
	c.Confirm = 5               // enough for interactive lookups; a flood is answered from the name index
	c.Connect = 3 * time.Second // TCP and TLS take three round trips
	return c
}

type MirrorDeps struct {
	Source Source
	Budget *Budget     // shared by all mirrors of the agent
	Saved  Storage     // nil without data_dir, and on a server with -dev
	Full   *FullBudget // shared by all mirrors; nil if full_copy.memory_mb is 0, and for a client agent's mirrors of remote datacenters
	Logger *zap.Logger
	Clock  boottime.Clock // measures data ages and when a datacenter is lost; shared by all mirrors of an agent; nil means the system clock
	// Members returns the number of agents in the datacenter. It is nil on a server. The number scales the reconnect backoff. A
	// small number also disables MirrorConfig.Confirm, because a small datacenter announces new names immediately.
	Members func() int
	// Refused is called with ErrNoToken or ErrOtherToken when a server rejects the mirror's token,
	// and returns the error to report to lookups. It must not call into the mirror.
	Refused func(datacenter string, err error) error
	// Replaced is called when the servers have been replaced by a new cluster or have restored a
	// snapshot. It must not block or call into the mirror. It is nil for a remote datacenter.
	Replaced func()
	// Node is a client agent's node name, in its mirror of the local datacenter; see returnWait.
	Node string
	// Own is a client agent's mirror of the local datacenter, whose servers relay the remote datacenter's names. Own is nil for the
	// local mirror itself, and on a server.
	Own *Mirror
	// Verdict records whether the datacenter was lost in the agent's last run, with wall-clock times. It is zero if nothing was
	// saved.
	Verdict steer.Verdict
	// Judged is called when the datacenter is lost and when it recovers. v is the Verdict to save for the agent's next run. Judged
	// must not block or call into the mirror. It is nil for the local datacenter, and if Saved is nil.
	Judged func(datacenter string, v steer.Verdict)
	// Removed is called when a server reports that the datacenter has been removed. It must not wait for the mirror to close. It is
	// nil for the local datacenter.
	Removed func(datacenter string)
	// LostToken is set for a client agent's mirror of the local datacenter.
	LostToken LostToken
	// ZonesPending asks whether the datacenter may still have to replicate its DNS zones. It is set together with LostToken.
	ZonesPending func(context.Context) bool
}
