package prepared

import "time"

// Config limits a Cache.
type Config struct {
	Names        int           // maximum number of results
	Instances    int           // maximum number of instances in all results
	Watched      int           // maximum number of watched results
	Idle         time.Duration // stop watching a result that was not used for so long
	FetchTimeout time.Duration // time limit for executing a query if there is a cached result
	RetryAfter   time.Duration // after a failure, return the cached result without executing the query for so long
	MinInterval  time.Duration // minimum interval between updates of a watched result
	// AwaitsRestore reports whether the servers may have replaced a cluster and lack its data.
	// Results of that cluster stay as stale meanwhile. Optional.
	AwaitsRestore func(cluster string) bool
}

// DefaultConfig returns the limits of an agent.
func DefaultConfig() Config {
	return Config{
		Names:        1024,                   // more than the programs of one machine use
		Instances:    64 << 10,               // about 64 MiB at 1 KiB each
		Watched:      256,                    // each needs a goroutine here and one at a server
		Idle:         5 * time.Minute,        // longer than the TTLs of frequently used names
		FetchTimeout: 100 * time.Millisecond, // as for names of the own datacenter
		RetryAfter:   time.Second,            // limits the calls to unreachable servers
		MinInterval:  50 * time.Millisecond,  // not noticeable; busy services change more often
	}
}
