package federation

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// relayHistory records which servers could forward calls and which could not.
type relayHistory struct {
	mu      sync.Mutex
	last    map[string]string               // ID of the last working relay, by datacenter
	failed  map[string]map[string]time.Time // time of the last failure, by datacenter and relay ID
	unfit   map[string]time.Time            // by datacenter: when a relay last had the datacenter's names but could not pass them on
	denied  map[string]denial               // by datacenter
	sources []*link                         // the open sessions that relays have accepted
}

// denial records when a relay last refused a datacenter's names to this server, and which DNS token it refused.
type denial struct {
	token string
	at    time.Time
}

// state returns the last relay that worked for a datacenter, and those that recently failed.
func (r *relayHistory) state(dc string) (last string, barred map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	barred = map[string]bool{}
	for id, at := range r.failed[dc] {
		barred[id] = time.Since(at) < coolDown
	}
	return r.last[dc], barred
}

// markWorking records that a relay has forwarded a call or names.
func (r *relayHistory) markWorking(dc, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[dc] = id
	delete(r.failed[dc], id)
}

// markFailed records that a server could not forward a call.
func (r *relayHistory) markFailed(dc, id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last[dc] == id {
		delete(r.last, dc)
	}
	if r.failed[dc] == nil {
		r.failed[dc] = map[string]time.Time{}
	}
	maps.DeleteFunc(r.failed[dc], func(_ string, at time.Time) bool { return time.Since(at) >= coolDown })
	r.failed[dc][id] = time.Now()
}

// markUnfit records that dc is up, but a relay cannot forward dc's names.
func (r *relayHistory) markUnfit(dc string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unfit[dc] = time.Now()
}

func (r *relayHistory) isUnfit(dc string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, marked := r.unfit[dc]
	return marked && time.Since(at) < coolDown
}

func (r *relayHistory) markDenied(dc, token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.denied[dc] = denial{token, time.Now()}
}

func (r *relayHistory) isDenied(dc, token string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	d, marked := r.denied[dc]
	return marked && d.token == token && time.Since(d.at) < coolDown
}

// forget deletes the history of a datacenter.
func (r *relayHistory) forget(dc string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.last, dc)
	delete(r.failed, dc)
	delete(r.unfit, dc)
	delete(r.denied, dc)
}

// addSource records that a relay has accepted the session l, which shows that the relay can reach l.dc.
func (r *relayHistory) addSource(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sources = append(r.sources, l)
}

// removeSource records that the session of l has ended.
func (r *relayHistory) removeSource(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sources = slices.DeleteFunc(r.sources, func(other *link) bool { return other == l })
}

// source returns the route to the relay, if any, that has accepted a session for a datacenter.
func (r *relayHistory) source(dc string) (route, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.sources {
		if l.dc == dc && l.ctx.Err() == nil {
			return l.route, true
		}
	}
	return route{}, false
}
