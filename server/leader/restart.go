package leader

import "time"

// restartGrace is how long a member that has announced a restart may be unresponsive before it is
// marked critical. During that time its services keep running without health checks.
const restartGrace = 10 * time.Second

// restarting reports whether m announced a restart within the last restartGrace.
func (r *Reconciler) restarting(m Member) bool {
	return m.Restart != "" && time.Since(r.RestartSeen(m.Name, m.Restart)) < restartGrace
}
