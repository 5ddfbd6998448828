package containers

import (
	"strings"

	"consul.internal/agent"
)

// report is the container state learned from events since the last successful inspection. It matters while the engine shuts down,
// because the engine then still sends events but no longer answers inspections.
type report struct {
	events int // number of events recorded; detects an event that arrives during an inspection
	ended  bool
	paused bool
	health string // the engine's health status; "" if no event has reported one
}

// note records an event's action, and reports whether the action affects the container's services. It ignores "start", because only
// an inspection reveals the new ports.
func (r *report) note(action string) bool {
	switch kind, status, _ := strings.Cut(action, ": "); {
	case kind == "die", kind == "stop", kind == "destroy":
		r.ended = true
	case kind == "pause", kind == "unpause":
		r.paused = kind == "pause"
	case kind == "health_status" && status != "" && status != "starting": // Podman 4 omits the status
		r.health = status
	default:
		return false
	}
	r.events++
	return true
}

// withHealth returns the instance with the health status from the latest event applied. It does not modify its argument.
func (r *report) withHealth(in *agent.ContainerInstance) *agent.ContainerInstance {
	status, output := health(r.health)
	if status == "" || (status == in.Health && output == in.HealthOutput) {
		return in
	}
	next := *in
	next.Health, next.HealthOutput, next.Incomplete = status, output, false
	return &next
}

// reported applies recent events to an instance. It returns false if the container has exited, is paused or is stopping. It
// implements reconcile.Deps.Reported.
func (s *Source) reported(in *agent.ContainerInstance) (*agent.ContainerInstance, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.known[in.ContainerID]
	if k == nil {
		return in, true
	}
	return k.report.withHealth(in), !k.out()
}
