package pools

import (
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/lan"
)

// restartNotices records when this agent first saw each member's lan.TagRestart. Followers record it too, so that a new leader
// continues its predecessor's wait.
type restartNotices struct {
	mu     sync.Mutex
	byName map[string]restartNotice
}

type restartNotice struct {
	id string
	at time.Time
}

// noteRestart records the restart that an event's member announces, or its end.
func (p *Pools) noteRestart(e lan.Event) {
	if id := e.Member.Tags[lan.TagRestart]; id != "" && e.Kind != gossip.Reaped {
		p.RestartSeen(e.Member.Name, id)
		return
	}
	p.restarts.mu.Lock()
	defer p.restarts.mu.Unlock()
	delete(p.restarts.byName, e.Member.Name)
}

// RestartSeen returns when this agent first heard that a member has announced the restart with the given ID. That may be now.
func (p *Pools) RestartSeen(member, id string) time.Time {
	r := &p.restarts
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName[member].id != id {
		r.byName[member] = restartNotice{id, time.Now()}
	}
	return r.byName[member].at
}
