package federation_test

import (
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/test/lab"
)

// TestAgentsAgreeOnTheNearest checks R4 for two datacenters that are about equally far. Each server of dc1 is a little nearer to
// another one of them.
func TestAgentsAgreeOnTheNearest(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		const agents = "1s1 1s2 1s3 1c1"
		s := lab.NewSites(t, agents+" 2s1 3s1", nil)
		for i, key := range []string{"1s1", "1s2", "1s3"} {
			s.Distance(key, "2s1", time.Duration(18+2*i)*time.Millisecond)
			s.Distance(key, "3s1", time.Duration(22-2*i)*time.Millisecond)
		}
		s.Distance("2s1", "3s1", 38*time.Millisecond)
		s.Launch()
		s.Place("2s1", "db", "10.8.0.2")
		s.Place("3s1", "db", "10.8.0.3")
		s.Prepare("1s1", "db", query.Service{Service: "db", Failover: query.Failover{NearestN: 1}})
		time.Sleep(5 * time.Minute) // the estimates settle

		const names = "db.query db.service.any"
		first, _ := s.Ask("1s1", "db.query")
		s.Eventually(20*time.Second, "all agents choose one datacenter", s.Answers(agents, names, first))
		s.Consistently(2*time.Minute, "the choice stays", s.Answers(agents, names, first))
		s.Down("1s1")
		s.Consistently(time.Minute, "the choice outlasts a server", s.Answers("1s2 1s3 1c1", names, first))

		chosen, other := "2s1", "NOERROR 10.8.0.3"
		if first == other {
			chosen, other = "3s1", "NOERROR 10.8.0.2"
		}
		s.Distance("1s2", chosen, 200*time.Millisecond)
		s.Distance("1s3", chosen, 200*time.Millisecond)
		s.Distance("2s1", "3s1", 200*time.Millisecond)
		s.Eventually(10*time.Minute, "a longer route changes the choice", s.Answers("1s2 1s3 1c1", names, other))
	})
}
