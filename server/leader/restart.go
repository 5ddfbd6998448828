package leader

import "time"

// restartGrace is how long a member that has announced a restart may be silent before it
// turns critical. Its services run on meanwhile, but nothing checks them.
const restartGrace = 10 * time.Second

// restartSeen is an announced restart, and when the leader learned of it.
type restartSeen struct {
	id string // see Member.Restart
	at time.Time
}

// noteRestarts records the members that have announced a restart, and forgets the others.
func (r *Reconciler) noteRestarts(members []Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := map[string]restartSeen{}
	for _, m := range members {
		if m.Restart == "" {
			continue
		}
		if now[m.Name] = r.restarts[m.Name]; now[m.Name].id != m.Restart {
			now[m.Name] = restartSeen{m.Restart, time.Now()}
		}
	}
	r.restarts = now
}

// restarting reports whether a member's silence is explained by a recent announcement.
func (r *Reconciler) restarting(m Member) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := r.restarts[m.Name]
	return m.Restart != "" && (seen.id != m.Restart || time.Since(seen.at) < restartGrace)
}
