package recurse

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/logx"
	"consul.internal/model/upstream"
)

const (
	// maxRemotes is the maximum number of upstreams whose state is kept. The least recently used upstream is evicted first.
	maxRemotes = 4096
	// forgetAfter is how long the state of an unused upstream is kept. The state of a configured recursor never expires.
	forgetAfter = 15 * time.Minute
	// udpFirstFor is how long UDP is tried first after a failed TCP connection.
	udpFirstFor = time.Minute
)

// remote is the state of one upstream. There is one remote per address, even if the recursors and several routes list that address.
type remote struct {
	addr    upstream.Address
	used    atomic.Int64 // time of the last use, in Unix nanoseconds
	noTCP   atomic.Int64 // try UDP first until this time, in Unix nanoseconds
	down    atomic.Bool  // the upstream has failed a probe, and has not replied since
	watched atomic.Bool  // Recursor.watch is running
	failLog logx.Throttle
	pool    pool // connections, if the upstream is encrypted

	mu        sync.Mutex
	delay     time.Duration // moving average of the time to a reply
	repliedAt time.Time
	failures  int  // queries that failed since the last reply
	reported  bool // the outage was reported, so log the recovery
	// question is the client question that probes repeat. It is the latest question that the upstream answered, or missed while it
	// was down.
	question  routedQuestion
	spelling  caseSupport
	lastErr   error
	lastErrAt time.Time
}

// routedQuestion is a client's question, with the Route.Zone that it has taken.
type routedQuestion struct {
	dns.Question
	zone string
}

// connected records whether a TCP connection succeeded.
func (u *remote) connected(ok bool, now time.Time) {
	if ok {
		u.noTCP.Store(0)
		return
	}
	u.noTCP.Store(now.Add(udpFirstFor).UnixNano())
}

// lacksTCP reports whether the last TCP connection failed less than udpFirstFor ago.
func (u *remote) lacksTCP(now time.Time) bool { return now.UnixNano() < u.noTCP.Load() }

// remotes holds the state of the upstreams by address.
type remotes struct {
	mu        sync.Mutex
	byAddr    map[upstream.Address]*remote
	recursors []*remote // exempt from eviction and expiry
	swept     time.Time
}

// setRecursors replaces the list of recursors and returns their states. It drops the state of each recursor that is no longer
// listed.
func (t *remotes) setRecursors(addrs []upstream.Address) []*remote {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, u := range t.recursors {
		if !slices.Contains(addrs, u.addr) {
			delete(t.byAddr, u.addr)
		}
	}
	t.recursors = nil
	for _, a := range addrs {
		t.recursors = append(t.recursors, t.getLocked(a, time.Now()))
	}
	return t.recursors
}

// get returns the state of an upstream, creating it if necessary, and marks it as used.
func (t *remotes) get(a upstream.Address, now time.Time) *remote {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	return t.getLocked(a, now)
}

// find returns the state of an upstream, or nil if there is none.
func (t *remotes) find(a upstream.Address) *remote {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(time.Now())
	return t.byAddr[a]
}

func (t *remotes) getLocked(a upstream.Address, now time.Time) *remote {
	u := t.byAddr[a]
	if u == nil {
		if len(t.byAddr) >= maxRemotes {
			t.dropOldest()
		}
		u = &remote{addr: a}
		t.byAddr[a] = u
	}
	u.used.Store(now.UnixNano())
	return u
}

// sweep drops the unused upstreams, at most once a minute. Their connections close when they are idle.
func (t *remotes) sweep(now time.Time) {
	if now.Sub(t.swept) < time.Minute {
		return
	}
	t.swept = now
	maps.DeleteFunc(t.byAddr, func(_ upstream.Address, u *remote) bool {
		return u.used.Load() < now.Add(-forgetAfter).UnixNano() && !slices.Contains(t.recursors, u)
	})
}

func (t *remotes) dropOldest() {
	var oldest *remote
	for _, u := range t.byAddr {
		if (oldest == nil || u.used.Load() < oldest.used.Load()) && !slices.Contains(t.recursors, u) {
			oldest = u
		}
	}
	if oldest != nil {
		delete(t.byAddr, oldest.addr)
	}
}
