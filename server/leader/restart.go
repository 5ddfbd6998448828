package leader

import "time"

// restartGrace is how long a member that has announced a restart may be unresponsive before it is
// marked critical. During that time its services keep running without health checks.
const restartGrace = 10 * time.Second

// restartNotice records when the leader learned of an announced restart.
type restartNotice struct {
	id string // see Member.Restart
	at time.Time
}

// noteRestarts updates r.restarts to match the restarts that members currently announce.
func (r *Reconciler) noteRestarts(members []Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := map[string]restartNotice{}
	for _, m := range members {
		if m.Restart == "" {
			continue
		}
		if now[m.Name] = r.restarts[m.Name]; now[m.Name].id != m.Restart {
			now[m.Name] = restartNotice{m.Restart, time.Now()}
		}
	}
	r.restarts = now
}

// restarting reports whether m announced a restart within the last restartGrace.
func (r *Reconciler) restarting(m Member) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := r.restarts[m.Name]
	return m.Restart != "" && (seen.id != m.Restart || time.Since(seen.at) < restartGrace)
}
