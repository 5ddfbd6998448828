package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// TestJoinAfterStrayGossip replaces a member at its address. The new process hears of a member from gossip that was meant for the
// former process, and must still join that member.
func TestJoinAfterStrayGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		pools := l.cluster(2)
		time.Sleep(5 * time.Second) // the gossip about the former process ends
		l.close(pools[1])
		cfg := l.config(1)
		cfg.NodeID = id(7)
		pools[1] = l.open(cfg)
		defer l.close(pools...)
		if err := pools[0].SetTags(map[string]string{"dc": "dc1", "role": "other"}); err != nil {
			t.Fatal(err)
		}
		l.await(time.Second, "the new process hears of n0", func() bool { return count(pools[1], StatusAlive) == 2 })

		retry := Retry{RetryJoin: []string{pools[0].Advertised().String()}, RetryInterval: time.Minute}
		if err := NewJoiner(pools[1], Resolver{}, Search{Self: cfg.Name, Retry: retry}, zap.NewNop()).attempt(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.await(time.Second, "n0 knows the new node ID", func() bool {
			m, _ := pools[0].Member(cfg.Name)
			return m.ID == cfg.NodeID
		})
	})
}
