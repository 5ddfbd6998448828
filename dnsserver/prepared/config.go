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
	Idle         time.Duration  // how long an unused result stays watched
	FetchTimeout time.Duration  // how long a DNS query waits for servers that are near
	FarTimeout   time.Duration  // the same if the answer comes from far away
	RunTimeout   time.Duration  // how long an execution may go on in the background
	Running      int            // maximum number of executions in the background
	RetryAfter   time.Duration  // how long to serve the cached result after a failure before retrying
	MinInterval  time.Duration  // minimum interval between updates of a watched result
	Clock        boottime.Clock // measures the ages of results; optional
	// AwaitsRestore, if non-nil, reports whether the current servers may have replaced the given
	// cluster without restoring its data yet. If so, that cluster's results are served as stale.
	AwaitsRestore func(cluster string) bool
	// Source, if non-nil, returns what the agent's views know of a datacenter and a service. It must not block.
	Source func(datacenter, service string) Source
}

// Source is what the agent's views know of the origin of a result. They have heartbeats, where a blocking
// query cannot tell a quiet server from a dead one. Polling would cost a call a second for each query and agent.
type Source struct {
	Current bool   // the datacenter is reachable and has a leader
	Far     bool   // a call there takes longer than FetchTimeout allows for
	Local   bool   // the query is executed in this process, without waiting for another machine
	Session uint64 // see view.State
	Version uint64 // changes with the service and with the view's server; a watch that has not followed is in doubt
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
		Names:        1024,                   // more than one machine's applications use
		Instances:    64 << 10,               // about 64 MiB at 1 KiB each
		Watched:      256,                    // each needs a goroutine here and one at a server
		Idle:         5 * time.Minute,        // longer than the TTLs of frequently used names
		FetchTimeout: 100 * time.Millisecond, // same as the DNS timeout for the local datacenter
		FarTimeout:   470 * time.Millisecond, // within the 500 ms for remote names, and above a server's wait for one
		RunTimeout:   10 * time.Second,       // long enough to try every server
		Running:      1024,                   // beyond this, executions end with their DNS query
		RetryAfter:   time.Second,            // limits the calls to unreachable servers
		MinInterval:  50 * time.Millisecond,  // too short to notice, but coalesces updates of busy services
	}
}
