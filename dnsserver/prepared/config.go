package prepared

import "time"

// Config sets the size limits and timeouts of a Cache.
type Config struct {
	Names        int           // maximum number of results
	Instances    int           // maximum number of instances in all results
	Watched      int           // maximum number of watched results
	Idle         time.Duration // how long an unused result stays watched
	FetchTimeout time.Duration // time limit for executing a query if there is a cached result
	RetryAfter   time.Duration // how long to serve the cached result after a failure before retrying
	MinInterval  time.Duration // minimum interval between updates of a watched result
	// AwaitsRestore, if non-nil, reports whether the current servers may have replaced the given
	// cluster without restoring its data yet. If so, that cluster's results are served as stale.
	AwaitsRestore func(cluster string) bool
}

// DefaultConfig returns the default limits for an agent.
func DefaultConfig() Config {
	return Config{
		Names:        1024,                   // more than one machine's applications use
		Instances:    64 << 10,               // about 64 MiB at 1 KiB each
		Watched:      256,                    // each needs a goroutine here and one at a server
		Idle:         5 * time.Minute,        // longer than the TTLs of frequently used names
		FetchTimeout: 100 * time.Millisecond, // same as the DNS timeout for the local datacenter
		RetryAfter:   time.Second,            // limits the calls to unreachable servers
		MinInterval:  50 * time.Millisecond,  // too short to notice, but coalesces updates of busy services
	}
}
