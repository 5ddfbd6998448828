//go:build linux

package cluster

import (
	"testing"
	"time"
)

// replaceLimit is the time limit for a server that returns with an empty disk.
const replaceLimit = 20 * time.Second

// TestReplace checks that a server which lost its disk rejoins under its old name with
// a new node ID, at once and after the others have marked it as failed.
func TestReplace(t *testing.T) {
	need(t)
	for _, c := range []struct {
		name string
		wait time.Duration // between the kill and the restart
	}{{"at once", 0}, {"after it was found dead", 6 * time.Second}} {
		t.Run(c.name, func(t *testing.T) {
			l := started(t, shape{servers: 3, clients: 1, expectAll: true})
			l.backends()
			probe := l.clients[0].probeDNS(faultInterval, webName, webAddrs...)
			var times []time.Duration
			for range rounds(1, 10) {
				w := l.write(2, 10*time.Millisecond, l.clients[0])
				s := l.followers()[0]
				s.kill()
				pause(l.ctx, c.wait)
				if err := s.wipe(); err != nil {
					t.Fatal(err)
				}
				s.start()
				took, err := await(l.ctx, 3*replaceLimit/2, l.complete)
				if err != nil {
					t.Errorf("waiting for a complete cluster after starting %s failed: %v", s.name, err)
				}
				times = append(times, took)
				w.end() // sameState reads the servers one after the other, so the catalog must not change
				if err != nil {
					break
				}
				l.settle()
				l.sameState()
			}
			judge(t, "server with an empty disk, old name and new ID, "+c.name+", whole again", times, replaceLimit, replaceLimit)
			probe.end()
		})
	}
}
