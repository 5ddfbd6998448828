package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/test/lab"
)

// TestAutopilotBlock checks that the settings of a file take effect: the new server votes
// early, and stays after its death.
func TestAutopilotBlock(t *testing.T) {
	t.Parallel()
	const text = `server s1 bootstrap flag=-hcl=autopilot{cleanup_dead_servers=false} flag=-hcl=autopilot{server_stabilization_time="1s"}
server s2 join=s1
server s3 join=s1
start s1 s2 s3
await 8s peers s1 == s1 voter | s2 voter | s3 voter
kill s3
hold 20s peers s1 == s1 voter | s2 voter | s3 voter
----
await 8s peers s1: within 8s
hold 20s peers s1: for 20s
`
	lab.Bubble(t, func(t *testing.T) {
		if got := (&script{c: lab.NewCluster(t)}).play(text); got != text {
			t.Error(diff(text, got))
		}
	})
}

// TestReturningServerCatchesUp checks that a server gets the log that it has missed within a
// second, however long it was down.
func TestReturningServerCatchesUp(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s := &script{c: c}
		s.play("server s1 expect=3 join=s1\nserver s2 join=s1\nserver s3 join=s1\nstart s1 s2 s3\nsettle\n----\n")
		for _, down := range []string{"23s", "27s"} {
			s.play("kill s3\nadvance " + down + "\nregister s1 web" + down + " 80\nstart s3\n----\n")
			want := c.Leader().Store.Index()
			c.Eventually(time.Second, "down for "+down, func() error {
				for _, n := range c.Running(true) {
					if got := n.Store.Index(); got < want {
						return fmt.Errorf("%s is at index %d, the leader was at %d", n.Name, got, want)
					}
				}
				return nil
			})
		}
	})
}
