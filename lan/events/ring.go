package events

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"consul.internal/model/kv"
)

// ringSize is how many events an agent keeps, as in Consul.
const ringSize = 256

// Ring buffers the most recent user events addressed to this agent.
type Ring struct {
	node     string
	services func() iter.Seq2[string, []string]

	mu      sync.Mutex
	events  []*kv.Event // oldest first
	changed chan struct{}
}

// NewRing returns an empty Ring for a node. The services function lists the node's service
// names and tags, which are matched against event filters.
func NewRing(node string, services func() iter.Seq2[string, []string]) *Ring {
	return &Ring{node: node, services: services, changed: make(chan struct{})}
}

// Add decodes a gossip event and stores it if its filters match this agent.
func (r *Ring) Add(name string, payload []byte, ltime uint64) {
	e, ok := Decode(name, payload, ltime)
	if !ok {
		return
	}
	f, err := e.Filter()
	if err != nil || e.Version > kv.EventVersion || !f.Matches(r.node, r.services()) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.events) == ringSize {
		r.events = slices.Delete(r.events, 0, 1)
	}
	e.Received = time.Now()
	r.events = append(r.events, e)
	close(r.changed)
	r.changed = make(chan struct{})
}

// List returns the events that match name ("" matches all) and satisfy pass, oldest first, along
// with the newest one's index. If that index equals min, List blocks until it changes or ctx is
// done.
func (r *Ring) List(ctx context.Context, name string, pass func(*kv.Event) bool, min uint64) (uint64, []*kv.Event) {
	for {
		r.mu.Lock()
		changed := r.changed
		var out []*kv.Event
		for _, e := range r.events {
			if (name == "" || e.Name == name) && pass(e) {
				out = append(out, e)
			}
		}
		r.mu.Unlock()
		index := uint64(1)
		if n := len(out); n > 0 {
			index = out[n-1].Index()
		}
		if min == 0 || index != min {
			return index, out
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return index, out
		}
	}
}
