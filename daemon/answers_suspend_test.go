package daemon_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/query"
)

// TestAnswersAfterSuspend suspends each agent in turn: the leader, the followers and a client agent. The servers relay dc2.
func TestAnswersAfterSuspend(t *testing.T) {
	t.Parallel()
	const agents = "1s1 1s2 1s3 1c1"
	withSites(t, agents+" 2s1", nil, func(s *sites) {
		const local, remote = "web.service q.query", "web.service.dc2"
		s.place("1s1", "web", "10.1.0.1")
		s.place("2s1", "web", "10.2.0.1")
		s.prepare("1s1", "q", query.Service{Service: "web"})
		for key := range strings.FieldsSeq(agents) {
			time.Sleep(5 * time.Second)
			s.expect("before the suspend of "+key, agents, local, "NOERROR 10.1.0.1")
			s.expect("before the suspend of "+key, agents, remote, "NOERROR 10.2.0.1")
			s.between(key, "", s.net.Cut)
			s.nodes[key].power.Suspend(time.Hour)
			s.expect("after the suspend", key, local, "NOERROR stale 10.1.0.1")
			s.expect("after the suspend", key, remote, "NOERROR stale 10.2.0.1")
			s.between(key, "", s.net.Heal)
		}
		time.Sleep(5 * time.Second)
		s.expect("at the end", agents, local, "NOERROR 10.1.0.1")
	})
}
