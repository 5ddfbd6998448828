package metrics

import (
	"strings"
	"time"
)

// Config configures a Registry.
type Config struct {
	// Prefix is prepended to every metric name.
	Prefix string
	// Retention is how long a gauge set by a library is reported after its last update.
	// Zero disables Prometheus output.
	Retention time.Duration
	Filter    Filter
	// Hostname, if non-empty, adds a second copy of each gauge to a Summary, with the host name
	// inserted after the prefix.
	Hostname string
}

// Filter selects metrics by a prefix of their full name.
type Filter struct {
	Prefixes []string // "+consul.raft" keeps, "-consul.raft" drops; the longest match wins, and "-" wins a tie
	Default  bool     // whether to keep metrics that match no prefix
}

const (
	// Interval is the aggregation period of the JSON output, the same as Consul's.
	Interval = 10 * time.Second
	// maxSeries caps the number of series, whatever libraries and clients report. It is far more
	// than all routes, query types and raft metrics need, and bounds memory to about 10 MB.
	maxSeries = 4096
	// maxValues is how many samples are kept for quantiles, per series and interval.
	maxValues = 256
	// collectPause is the shortest interval between two runs of the collectors, so that
	// frequent scraping is cheap.
	collectPause = time.Second
)

// DefaultConfig returns Consul's defaults, with Prometheus output enabled.
func DefaultConfig() Config {
	return Config{Prefix: "consul", Retention: time.Minute, Filter: Filter{Default: true}}
}

// keeps reports whether the metric with the given full name passes the filter.
func (f *Filter) keeps(name string) bool {
	keep, longest := f.Default, -1
	for _, p := range f.Prefixes {
		if p == "" {
			continue
		}
		rest, drop := p[1:], p[0] == '-'
		if len(rest) < longest || !strings.HasPrefix(name, rest) {
			continue
		}
		if len(rest) > longest || drop {
			keep, longest = !drop, len(rest)
		}
	}
	return keep
}
