package answers_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// TestServerBootsOnceWithoutItsData starts the only server with an empty directory, as if its mount had failed, and then with its data.
func TestServerBootsOnceWithoutItsData(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
		hasState := func(text string) lab.Look {
			return func() error {
				_, got := s.Nodes["1c1"].Send("", "GET /v1/agent/dns/state")
				return lab.Unless(strings.Contains(got, text), "the state of DNS is %s, want %q", got, text)
			}
		}
		current, stale := s.Answers("1c1", "web.service", "NOERROR 10.1.0.1"), s.Answers("1c1", "web.service", "NOERROR stale 10.1.0.1")
		s.Place("1s1", "web", "10.1.0.1")
		s.Eventually(2*time.Second, "registered", current)

		dir := s.Nodes["1s1"].Dir()
		s.Must(s.Stop(s.Nodes["1s1"]), os.Rename(dir, dir+".mount"))
		s.Up("1s1")
		s.Eventually(time.Minute, "without the mount", stale, hasState("awaits its restore"))
		s.Consistently(15*time.Second, "without the mount", stale, hasState("awaits its restore"))

		s.Must(s.Stop(s.Nodes["1s1"]), os.RemoveAll(dir), os.Rename(dir+".mount", dir))
		s.Up("1s1")
		s.Eventually(time.Minute, "with the mount", current)
		s.Eventually(12*time.Second, "with the mount", hasState("ready")) // the names must have been current for 10 s
	})
}
