package answers_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// TestDelayedEventsAreOld lets a connection fall behind so gradually that no heartbeat is overdue.
func TestDelayedEventsAreOld(t *testing.T) {
	t.Parallel()
	for _, asker := range []string{"1c1", "2s1"} {
		lab.WithSites(t, "1s1 "+asker, nil, func(s *lab.Sites) {
			s.Place("1s1", "web", "10.1.0.1")
			s.Eventually(2*time.Second, "registered", s.Answers(asker, "web.service.dc1", "NOERROR 10.1.0.1"))
			const step, steps = 200 * time.Millisecond, 4
			for i := range time.Duration(steps) {
				s.Distance("1s1", asker, 2*(i+1)*step)
				time.Sleep(time.Second) // one heartbeat
			}
			s.Consistently(time.Minute, "the age includes the delay", func() error {
				_, state, err := s.Nodes[asker].Views.Service(s.T.Context(), "dc1", "web")
				if least := (steps-1)*step - 2*time.Millisecond; err != nil || state.Age < least {
					return fmt.Errorf("%s has the age %v and the error %v, want at least %v", asker, state.Age, err, least)
				}
				return nil
			})
		})
	}
}
