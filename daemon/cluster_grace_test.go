package daemon_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// holder starts a client agent whose session holds the key "held".
func (k *sessionCluster) holder(delay time.Duration) (n *labNode, session string) {
	k.t.Helper()
	n = k.add(spec{key: "c2", join: []string{"s1", "s2", "s3"}})
	must(k, k.start(n))
	k.awaitHealth(n, catalog.Passing, time.Minute)
	out, err := rpc.Call(k.t.Context(), k.at.d.Caller(), rpc.SessionCreate, &rpc.SessionCreateRequest{
		Session: kv.Session{Node: n.name, NodeChecks: []string{catalog.SerfHealth}, LockDelay: delay},
	})
	must(k, err)
	if !k.lock("held", out.ID) {
		k.t.Fatal("not locked")
	}
	return n, out.ID
}

// awaitHealth waits until the check serfHealth of a node has a status.
func (k *sessionCluster) awaitHealth(n *labNode, status catalog.Status, within time.Duration) {
	k.t.Helper()
	if !k.await(within, func() bool {
		_, checks := k.elected().d.Store().State().NodeChecks(nil, n.name)
		return len(checks) == 1 && checks[0].Status == status
	}) {
		k.t.Fatalf("%s is not %s within %v", n.name, status, within)
	}
}

// TestSessionOverShortAbsence checks that a node leaves the answers and keeps its lock.
func TestSessionOverShortAbsence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newSessionCluster(t)
		n, id := k.holder(0)
		must(k, k.kill(n))
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		must(k, k.start(n))
		k.awaitHealth(n, catalog.Passing, 5*time.Second)
		k.net.Isolate(n.ip)
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		k.net.HealAll()
		time.Sleep(15 * time.Second)
		if !k.exists(id) || k.lock("held", k.session("", 0)) {
			t.Error("the session has lost its lock")
		}
	})
}

// TestGraceOverLeaders checks that a new leader starts the grace again, and that the lock delay follows it.
func TestGraceOverLeaders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const grace, delay = 10 * time.Second, 5 * time.Second
		k := newSessionCluster(t)
		n, id := k.holder(delay)
		rival := k.session("", 0)
		must(k, k.kill(n))
		k.awaitHealth(n, catalog.Critical, 5*time.Second)
		time.Sleep(grace / 2)
		lost := time.Now()
		leaderLosses[handOver].do(k)
		if !k.await(2*grace, func() bool { return !k.exists(id) }) || time.Since(lost) < grace {
			t.Fatalf("the session ended %v after the change of the leader, or never", time.Since(lost))
		}
		if !k.await(2*delay, func() bool { return k.lock("held", rival) }) || time.Since(lost) < grace+delay {
			t.Errorf("the lock was free %v after the change of the leader, or never", time.Since(lost))
		}
	})
}
