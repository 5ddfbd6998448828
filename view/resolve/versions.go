package resolve

import (
	"sync"

	"consul.internal/view"
)

// versions remembers what one Route has read, so that it uses one version of each service. Several legs and failover targets can
// lead to the same service. Two versions could give shares that were never true, or miss an instance that moves between subsets.
type versions struct {
	mu   sync.Mutex
	read []version
}

// version is a service as a Route has first read it. The names are case-folded.
type version struct {
	datacenter, name string
	service          *view.Service
	state            view.State
}

// first returns the earliest version of v's service, which may be v.
func (all *versions) first(v version) version {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, earlier := range all.read {
		if earlier.datacenter == v.datacenter && earlier.name == v.name {
			return earlier
		}
	}
	all.read = append(all.read, v)
	return v
}
