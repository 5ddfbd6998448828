package federation

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// serverSet holds a datacenter's servers in order of preference. The initial order is random.
type serverSet struct {
	remote bool // for a remote datacenter: sort by distance, and keep servers marked failed until they respond

	life context.Context // canceled when the cluster leaves or is replaced, which ends its streams and sessions
	end  context.CancelFunc

	mu     sync.Mutex
	order  []Server
	began  time.Time            // when the first server became known
	feeds  map[string]int       // number of open subscriptions, by node ID
	failed map[string]time.Time // time of the last failure, by node ID
}

// settled is how long after its creation a serverSet may put added servers first. A server that is added later has probably just
// started, and would keep calls waiting.
const settled = 5 * time.Second

func newServerSet(away bool) *serverSet {
	s := &serverSet{remote: away, failed: map[string]time.Time{}, feeds: map[string]int{}}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// replacedBy reports whether the set's raft cluster is known and none of the given servers belongs to it. Local servers are omitted
// while they are silent, so only another cluster replaces them.
func (s *serverSet) replacedBy(servers []Server) bool {
	if !s.remote && !slices.ContainsFunc(servers, func(sv Server) bool { return sv.Cluster != "" }) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	replaced := false
	for _, old := range s.order {
		if old.Cluster != "" && slices.ContainsFunc(servers, func(sv Server) bool { return sv.Cluster == old.Cluster }) {
			return false
		}
		replaced = replaced || old.Cluster != ""
	}
	return replaced
}

// set replaces the server list. Existing servers keep their position, and new servers are
// inserted at random. It returns the servers that are new or have changed address.
func (s *serverSet) set(servers []Server) (fresh []Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byID := make(map[string]Server, len(servers))
	for _, sv := range servers {
		byID[sv.ID] = sv
	}
	var order []Server
	for _, old := range s.order {
		if now, ok := byID[old.ID]; ok {
			if now.Addr != old.Addr || (old.Indirect && !now.Indirect) {
				delete(s.failed, old.ID) // the server may be reachable at its new address
				fresh = append(fresh, now)
			}
			if now.Failed && !old.Failed {
				s.failed[now.ID] = time.Now() // cleared once the server answers a ping
			}
			order = append(order, now)
			delete(byID, old.ID)
		} else {
			delete(s.failed, old.ID)
		}
	}
	if len(order) == 0 {
		s.began = time.Now()
	}
	for _, sv := range servers {
		if _, unknown := byID[sv.ID]; unknown {
			delete(byID, sv.ID)
			first := 0
			if len(order) > 0 && time.Since(s.began) > settled {
				first = 1
			}
			order = slices.Insert(order, first+rand.IntN(len(order)+1-first), sv)
			fresh = append(fresh, sv)
			if sv.Failed {
				s.failed[sv.ID] = time.Now()
			}
		}
	}
	if s.remote {
		slices.SortStableFunc(order, func(a, b Server) int { return cmp.Compare(distance(a), distance(b)) })
	}
	s.order = order
	return fresh
}

// distance returns the round-trip time in steps of rttStep. It is large if the time is unknown.
func distance(sv Server) time.Duration {
	if sv.RTT <= 0 {
		return time.Hour
	}
	return sv.RTT / rttStep
}

// candidates returns the servers in order of preference: responsive servers, then unresponsive servers whose cool-down has ended,
// then servers that are still cooling down.
//
// Only an answer makes a server responsive again. If the end of the cool-down were enough, one error from the only reachable server
// would send the next call to a server that is still cut off.
func (s *serverSet) candidates() []Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	doubt := func(sv Server) int {
		if _, failed := s.failed[sv.ID]; !failed {
			return 0
		}
		if s.cooling(sv.ID, now) {
			return 2
		}
		return 1
	}
	list := slices.Clone(s.order)
	slices.SortStableFunc(list, func(a, b Server) int { return cmp.Compare(doubt(a), doubt(b)) })
	return list
}

// cooling reports whether a server is still deprioritized after a failure. The caller holds s.mu.
func (s *serverSet) cooling(id string, now time.Time) bool {
	at, failed := s.failed[id]
	return failed && (s.remote || now.Sub(at) < coolDown)
}

// split partitions the servers into responsive and recently unresponsive, preserving their order. A server with an open
// subscription comes first, because its heartbeats show that it is alive now. Indirect servers are omitted.
func (s *serverSet) split() (alive, silent []Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, sv := range s.order {
		switch {
		case sv.Indirect:
		case s.cooling(sv.ID, now):
			silent = append(silent, sv)
		default:
			alive = append(alive, sv)
		}
	}
	slices.SortStableFunc(alive, func(a, b Server) int { return cmp.Compare(min(s.feeds[b.ID], 1), min(s.feeds[a.ID], 1)) })
	return alive, silent
}

// indirect returns the servers behind a hub that the WAN pool reports as alive. They are never pinged, because otherwise every site
// would ping every other site through the hub.
func (s *serverSet) indirect() []Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.order), func(sv Server) bool { return !sv.Indirect || sv.Failed })
}

// subscribed counts a subscription at a server, until the returned function is called.
func (s *serverSet) subscribed(id string) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.feeds[id]++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.feeds[id]--
		if s.feeds[id] == 0 {
			delete(s.feeds, id)
		}
	})
}

// find returns the server with the given node ID.
func (s *serverSet) find(id string) (Server, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.order, func(sv Server) bool { return sv.ID == id })
	if i < 0 {
		return Server{}, false
	}
	return s.order[i], true
}

// demote moves a server to the back of the list. If silent is set, it also marks the server as
// unresponsive, so that it is tried last while cooling down.
func (s *serverSet) demote(id string, silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.order, func(sv Server) bool { return sv.ID == id })
	if i < 0 {
		return
	}
	if sv := s.order[i]; !s.remote { // remote servers stay sorted by distance
		s.order = append(slices.Delete(s.order, i, i+1), sv)
	}
	if silent {
		s.failed[id] = time.Now()
	}
}

// answered clears any failure recorded for the server.
func (s *serverSet) answered(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.failed, id)
}

// shuffled returns the servers in random order.
func (s *serverSet) shuffled() []Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.Clone(s.order)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// prefer moves a server to the front.
func (s *serverSet) prefer(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.order, func(sv Server) bool { return sv.ID == id })
	if i < 0 {
		return
	}
	sv := s.order[i]
	s.order = slices.Insert(slices.Delete(s.order, i, i+1), 0, sv)
	delete(s.failed, id)
}

func (s *serverSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.order)
}
