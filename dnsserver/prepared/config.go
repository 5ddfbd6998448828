package prepared

import (
	"time"

	"consul.internal/internal/boottime"
)

// Config sets the size limits and timeouts of a Cache.
type Config struct {
	Names        int            // maximum number of results
	Instances    int            // maximum number of instances in all results
	Watched      int            // maximum number of watched results
	Awaited      int            // maximum number of watched results without instances
	Idle         time.Duration  // how long an unused result stays watched
	FetchTimeout time.Duration  // how long a DNS query waits for nearby servers
	FarTimeout   time.Duration  // how long a DNS query waits for distant servers or a failover
	RunTimeout   time.Duration  // how long an execution may go on in the background
	Running      int            // maximum number of executions in the background
	RetryAfter   time.Duration  // how long to serve the cached result after a failure before retrying
	MinInterval  time.Duration  // minimum interval between updates of a watched result
	Clock        boottime.Clock // measures the ages of results; optional
	// AwaitsRestore reports whether the given raft cluster may have been replaced by a new cluster that has not restored its data
	// yet. If so, the old cluster's cached results are served as stale. Optional.
	AwaitsRestore func(cluster string) bool
	// Source, if non-nil, returns the state of a datacenter and a service according to the agent's views. It must not block.
	Source func(datacenter, service string) Source
}

// Source is the state of a result's datacenter and service according to the agent's views.
//
// The cache's own blocking queries cannot tell an idle server from a dead one. The views can, because they receive heartbeats. The
// alternative, polling, would cost one call per second for each query and agent.
type Source struct {
	Current bool          // the datacenter is reachable and has a leader
	Age     time.Duration // how long ago the view of the service was last known to be current
	Far     bool          // a call to the datacenter's servers needs more time than Config.FetchTimeout
	Local   bool          // the query is executed in this process, without waiting for another machine
	Session uint64        // identifies the session that keeps the view current; 0 if there is none
	// Version changes when the service changes or the view switches servers. A watched result with a different version may be
	// outdated.
	Version uint64
	Index   uint64 // raft index of the service's last change
	Cluster string // the raft cluster of Index, if it is known
	// Vanished is view.State.Vanished. A service that has come and gone leaves Version as it was.
	Vanished uint64
}

// confirms reports whether the view has no change that the entry's instances may lack.
func (s Source) confirms(e *entry) bool {
	applied := e.answer.Applied.Index
	return s.Version == e.version && (applied == 0 || s.Vanished <= applied)
}

// versionOf returns s.Version, or 0 if the view has a change that the answer lacks. A slow path can delay an answer for seconds.
func (s Source) versionOf(a *Answer) uint64 {
	if a.Applied.Index != 0 && a.Applied.Index < max(s.Index, s.Vanished) {
		return 0
	}
	return s.Version
}

func (c *Config) source(datacenter, service string) Source {
	if c.Source == nil {
		return Source{Current: true}
	}
	return c.Source(datacenter, service)
}

// DefaultConfig returns the default limits for an agent.
func DefaultConfig() Config {
	return Config{
		Names:        1024,                   // exceeds what the applications of one machine use
		Instances:    64 << 10,               // about 64 MiB at 1 KiB each
		Watched:      256,                    // each needs a goroutine here and one at a server
		Awaited:      64,                     // a limit of their own, because a template matches arbitrary names
		Idle:         5 * time.Minute,        // longer than the TTLs of frequently used names
		FetchTimeout: 100 * time.Millisecond, // same as the DNS timeout for the local datacenter
		// FarTimeout is below the 500 ms limit for remote names, and above the time that a server waits for a remote name.
		FarTimeout:  470 * time.Millisecond,
		RunTimeout:  10 * time.Second,      // long enough to try every server
		Running:     1024,                  // beyond this, executions end with their DNS query
		RetryAfter:  time.Second,           // limits the calls to unreachable servers
		MinInterval: 50 * time.Millisecond, // too short to notice, but coalesces updates of busy services
	}
}
