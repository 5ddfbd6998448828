package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestReturningServerCatchesUp checks that a server gets the log that it has missed within a
// second, however long it was down.
func TestReturningServerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s := &script{c: c}
		s.play("server s1 expect=3 join=s1\nserver s2 join=s1\nserver s3 join=s1\nstart s1 s2 s3\nadvance 20s\n----\n")
		for _, down := range []string{"23s", "27s"} {
			s.play("kill s3\nadvance " + down + "\nregister s1 web" + down + " 80\nstart s3\n----\n")
			want := c.leader().d.Store().Index()
			time.Sleep(time.Second)
			for _, n := range c.running(true) {
				if got := n.d.Store().Index(); got < want {
					t.Errorf("down for %s: %s is at index %d, the leader was at %d", down, n.name, got, want)
				}
			}
		}
	})
}
