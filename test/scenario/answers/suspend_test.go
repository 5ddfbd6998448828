package answers_test

import (
	"strings"
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/test/lab"
)

// TestAnswersAfterSuspend suspends each agent in turn: the leader, the followers and a client agent. The servers relay dc2.
func TestAnswersAfterSuspend(t *testing.T) {
	t.Parallel()
	const agents = "1s1 1s2 1s3 1c1"
	lab.WithSites(t, agents+" 2s1", nil, func(s *lab.Sites) {
		const local, remote = "web.service q.query", "web.service.dc2"
		s.Place("1s1", "web", "10.1.0.1")
		s.Place("2s1", "web", "10.2.0.1")
		s.Prepare("1s1", "q", query.Service{Service: "web"})
		for key := range strings.FieldsSeq(agents) {
			s.Eventually(5*time.Second, "before the suspend of "+key,
				s.Answers(agents, local, "NOERROR 10.1.0.1"), s.Answers(agents, remote, "NOERROR 10.2.0.1"))
			s.Settle()
			s.Sever(key, "")
			s.Nodes[key].Power.Suspend(time.Hour)
			s.Expect("after the suspend", key, local, "NOERROR stale 10.1.0.1")
			s.Expect("after the suspend", key, remote, "NOERROR stale 10.2.0.1")
			s.Mend(key, "")
		}
		s.Eventually(5*time.Second, "at the end", s.Answers(agents, local, "NOERROR 10.1.0.1"))
	})
}
