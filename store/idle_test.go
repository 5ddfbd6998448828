package store

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// countingTransport counts the messages of pipelines.
type countingTransport struct {
	*raft.InmemTransport
	sent *atomic.Int64
}

type countingPipeline struct {
	raft.AppendPipeline
	sent *atomic.Int64
}

func (c countingTransport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := c.InmemTransport.AppendEntriesPipeline(id, addr)
	return countingPipeline{p, c.sent}, err
}

func (c countingPipeline) AppendEntries(in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	c.sent.Add(1)
	return c.AppendPipeline.AppendEntries(in, out)
}

// TestIdleReplication checks that an idle leader sends few messages, and that its followers still learn of a commit at once.
func TestIdleReplication(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, dir)
		var sent atomic.Int64
		l.wrap = func(w *raft.InmemTransport) raft.Transport { return countingTransport{w, &sent} }
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		leader := l.settled(3, 15*time.Second)
		time.Sleep(5 * time.Second)
		sent.Store(0)
		time.Sleep(10 * time.Second)
		if n := sent.Load(); n < 50 || n > 80 {
			t.Errorf("two followers got %d messages in 10 s, want about 66", n)
		}
		for n := range 10 {
			time.Sleep(time.Second + 13*time.Millisecond)
			began := time.Now()
			if err := l.write(n); err != nil {
				t.Fatal(err)
			}
			for _, follower := range l.followers() {
				if err := follower.WaitIndex(t.Context(), leader.Index()); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); took > 2*commitTimeout {
				t.Errorf("write %d reached the followers after %v", n, took)
			}
		}
	})
}

// TestIdleFollowersAreHealthy checks that the pauses of an idle leader do not count against its followers, however
// rare its heartbeats are.
func TestIdleFollowersAreHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "")
		l.tune = func(c *Config) { c.Multiplier = maxMultiplier }
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		leader := l.settled(3, 2*time.Minute)
		time.Sleep(20 * time.Second)
		for range 60 {
			time.Sleep(time.Second)
			state, err := leader.autopilot.currentState()
			if err != nil || !state.Healthy {
				t.Fatalf("the idle cluster is not healthy: %+v, %v", state, err)
			}
		}
	})
}
