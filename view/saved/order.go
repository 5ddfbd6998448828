package saved

import (
	"slices"

	"go.uber.org/zap"
)

// Order records in a file the order of the datacenters by distance. A client agent that restarts while its servers are unreachable thus
// keeps its nearest one.
type Order struct {
	*small[[]string]
}

const orderKey = "nearest"

// ReadOrder loads the order from path. A damaged file is logged and treated as empty.
func ReadOrder(path string, log *zap.Logger) *Order {
	return &Order{readSmall[[]string](path, "the order of the datacenters", "the servers will report it", log)}
}

// Get returns the datacenters, nearest first. The caller must not change the list.
func (s *Order) Get() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[orderKey]
}

// Put records the order of two or more remote datacenters. It does not wait for the disk.
func (s *Order) Put(remote []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(remote) > 1 && !slices.Equal(remote, s.values[orderKey]) {
		s.values[orderKey] = remote
		s.noteChange()
	}
}
