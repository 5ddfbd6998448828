package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// holder starts a client agent whose session holds the key "held".
func (k *sessionCluster) holder(delay time.Duration) (n *lab.Node, session string) {
	k.T.Helper()
	n = k.Add(lab.Spec{Key: "c2", Join: []string{"s1", "s2", "s3"}})
	k.Must(k.Start(n))
	k.awaitHealth(n, catalog.Passing, time.Minute)
	out, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.SessionCreate, &rpc.SessionCreateRequest{
		Session: kv.Session{Node: n.Name, NodeChecks: []string{catalog.SerfHealth}, LockDelay: delay},
	})
	k.Must(err)
	if !k.lock("held", out.ID) {
		k.T.Fatal("not locked")
	}
	return n, out.ID
}

// awaitHealth waits until the check serfHealth of a node has a status.
func (k *sessionCluster) awaitHealth(n *lab.Node, status catalog.Status, within time.Duration) {
	k.T.Helper()
	k.Eventually(within, "the health of "+n.Name, func() error {
		_, checks := k.elected().Store.State().NodeChecks(nil, n.Name)
		if len(checks) != 1 {
			return fmt.Errorf("got %d checks, want one", len(checks))
		}
		if got := checks[0].Status; got != status {
			return fmt.Errorf("got %s, want %s", got, status)
		}
		return nil
	})
}

// TestSessionOverShortAbsence checks that a node leaves the answers and keeps its lock.
func TestSessionOverShortAbsence(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		n, id := k.holder(0)
		k.Must(k.Kill(n))
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		k.Must(k.Start(n))
		k.awaitHealth(n, catalog.Passing, 5*time.Second)
		k.Net.Isolate(n.IP)
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		k.Net.HealAll()
		k.Consistently(15*time.Second, "the session lasts", k.sessionExists(id, true))
		if k.lock("held", k.session("", 0)) {
			t.Error("the session has lost its lock")
		}
	})
}

// TestGraceOverLeaders checks that a new leader starts the grace again, and that the lock delay follows it.
func TestGraceOverLeaders(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		const grace, delay = 10 * time.Second, 5 * time.Second
		k := newSessionCluster(t)
		n, id := k.holder(delay)
		rival := k.session("", 0)
		k.Must(k.Kill(n))
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		time.Sleep(grace / 2)
		lost := time.Now()
		leaderLosses[handOver].do(k)
		k.Eventually(2*grace, "the session ends", k.sessionExists(id, false))
		if time.Since(lost) < grace {
			t.Fatalf("the session ended %v after the change of the leader, want at least %v", time.Since(lost), grace)
		}
		k.Eventually(2*delay, "the lock delay ends", k.acquires("held", rival))
		if time.Since(lost) < grace+delay {
			t.Errorf("the lock was free %v after the change of the leader, want at least %v", time.Since(lost), grace+delay)
		}
	})
}
