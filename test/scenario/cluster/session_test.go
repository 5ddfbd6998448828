package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// sessionTTL is the shortest TTL that a session can have.
const sessionTTL = kv.MinTTL

// sessionCluster is a cluster of three servers and a client agent for tests of sessions
// and locks.
type sessionCluster struct {
	*lab.Cluster
	at *lab.Node // client agent that sends the requests; it is never stopped
}

func newSessionCluster(t *testing.T) *sessionCluster {
	k := &sessionCluster{Cluster: lab.NewCluster(t)}
	servers := []string{"s1", "s2", "s3"}
	for _, key := range servers {
		k.Add(lab.Spec{Key: key, Server: true, Expect: 3, Join: servers})
	}
	k.at = k.Add(lab.Spec{Key: "c1", Join: servers})
	k.Up(k.Order...)
	k.Settle()
	return k
}

// elected waits for a leader and returns it.
func (k *sessionCluster) elected() (leader *lab.Node) {
	k.T.Helper()
	k.Eventually(lab.Recovery, "an election", func() error {
		if leader = k.Leader(); leader == nil {
			return errors.New("no server leads")
		}
		return nil
	})
	return leader
}

func (k *sessionCluster) session(ttl string, delay time.Duration) string {
	k.T.Helper()
	out, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.SessionCreate, &rpc.SessionCreateRequest{
		Session: kv.Session{Node: "c1", TTL: ttl, LockDelay: delay},
	})
	if err != nil {
		k.T.Fatal(err)
	}
	return out.ID
}

// sessionExists holds if a session exists, or does not. It repeats the read until a leader has answered.
func (k *sessionCluster) sessionExists(id string, want bool) lab.Look {
	return func() error {
		var got bool
		k.Eventually(lab.Recovery, "a consistent read", func() error {
			in := &rpc.SessionGetRequest{ReadOptions: rpc.ReadOptions{Consistency: rpc.Consistent}, ID: id}
			out, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.SessionGet, in)
			got = err == nil && len(out.Sessions) == 1
			return err
		})
		if got != want {
			return fmt.Errorf("the session exists: %t, want %t", got, want)
		}
		return nil
	}
}

func (k *sessionCluster) renew(id string) {
	k.T.Helper()
	out, err := rpc.Call(k.T.Context(), k.at.Caller, rpc.SessionRenew, &rpc.SessionRequest{ID: id})
	if err != nil || len(out.Sessions) != 1 {
		k.T.Fatalf("renew: %+v %v", out, err)
	}
}

// lock reports whether a session acquired a key. An error counts as not acquired.
func (k *sessionCluster) lock(key, session string) bool {
	ctx, cancel := context.WithTimeout(k.T.Context(), 20*time.Second)
	defer cancel()
	out, err := rpc.Call(ctx, k.at.Caller, rpc.KeyApply, &rpc.KeyApplyRequest{
		KeyOp: kv.KeyOp{Verb: kv.Lock, Key: key, Session: session},
	})
	return err == nil && out.Done
}

// acquires is lock as a Look.
func (k *sessionCluster) acquires(key, session string) lab.Look {
	return func() error {
		if !k.lock(key, session) {
			return fmt.Errorf("the session cannot lock %q", key)
		}
		return nil
	}
}

// leaderLosses are the ways to lose a leader. A majority of the servers runs after each.
var leaderLosses = []struct {
	name string
	do   func(*sessionCluster)
}{
	{"kill", func(k *sessionCluster) { k.Must(k.Kill(k.elected())) }},
	{"stop", func(k *sessionCluster) { k.Must(k.Stop(k.elected())) }},
	{"hand over", func(k *sessionCluster) {
		old := k.elected()
		for _, n := range k.Running(true) {
			if n != old {
				_, err := rpc.Call(k.T.Context(), n.Caller, rpc.RaftTransferLeader, &rpc.RaftPeerRequest{ID: n.ID})
				k.Must(err)
				return
			}
		}
	}},
	{"cut off", func(k *sessionCluster) { k.Net.Isolate(k.elected().IP) }},
	{"power cut", func(k *sessionCluster) {
		servers := k.Running(true)
		for _, n := range servers {
			k.Must(k.Kill(n))
		}
		time.Sleep(2 * time.Second) // the length of the outage
		for _, n := range servers {
			k.Must(k.Start(n))
		}
	}},
}

// handOver is the index of "hand over" in leaderLosses.
const handOver = 2

// moments returns the times at which a test loses the leader in the way leaderLosses[i].
// The short form gives each way only one of them.
func moments(i int, all ...time.Duration) []time.Duration {
	return harness.Size([]time.Duration{all[i%len(all)]}, all)
}

// TestSessionOverLeaders checks that a session lasts for its whole time after the last
// renewal, and then ends, however and whenever the leader is lost.
func TestSessionOverLeaders(t *testing.T) {
	t.Parallel()
	for i, upset := range leaderLosses {
		for _, after := range moments(i, 0, 9500*time.Millisecond, 19*time.Second) {
			t.Run(fmt.Sprintf("%s after %v", upset.name, after), func(t *testing.T) {
				t.Parallel()
				lab.Bubble(t, func(t *testing.T) {
					k := newSessionCluster(t)
					id := k.session(sessionTTL.String(), 0)
					time.Sleep(8 * time.Second) // most of the TTL
					k.renew(id)
					renewed := time.Now()
					time.Sleep(after)
					upset.do(k)
					k.elected()
					// A new leader does not know the renewals, so the whole time begins
					// again.
					const whole = kv.TTLFactor * sessionTTL
					lost := renewed.Add(after)
					k.Eventually(whole+5*time.Second, "the session ends", k.sessionExists(id, false))
					if lasted := time.Since(renewed); lasted < whole {
						t.Errorf("the session ended %v after its renewal, want at least %v", lasted, whole)
					}
					// A leader that is stopped still leads for a moment.
					if lasted := time.Since(lost); lasted < whole && upset.name != "stop" {
						t.Errorf("the session ended %v after the leader was lost, which was %v after its renewal; want at least %v",
							lasted, after, whole)
					}
				})
			})
		}
	}
}

// TestSessionRenewedOverLeaders checks that a session that is renewed in time keeps its
// lock over many changes of the leader.
func TestSessionRenewedOverLeaders(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		k := newSessionCluster(t)
		mine, theirs := k.session(sessionTTL.String(), 0), k.session("", 0)
		if !k.lock("held", mine) {
			t.Fatal("not locked")
		}
		for range 12 {
			leaderLosses[handOver].do(k)
			k.elected()
			time.Sleep(sessionTTL)
			k.renew(mine)
			if k.lock("held", theirs) {
				t.Fatal("two hold the lock")
			}
		}
	})
}

// TestLockDelayOverLeaders checks that the key of a destroyed session can be locked
// again after the lock delay, and not before, however and whenever the leader is lost.
func TestLockDelayOverLeaders(t *testing.T) {
	t.Parallel()
	const delay = 15 * time.Second
	for i, upset := range leaderLosses {
		for _, after := range moments(i, 0, 7*time.Second, 14500*time.Millisecond) {
			t.Run(fmt.Sprintf("%s after %v", upset.name, after), func(t *testing.T) {
				t.Parallel()
				lab.Bubble(t, func(t *testing.T) {
					k := newSessionCluster(t)
					mine, theirs := k.session("", delay), k.session("", delay)
					if !k.lock("held", mine) {
						t.Fatal("not locked")
					}
					// The delay begins when the session ends, which is before the
					// answer arrives.
					began := time.Now()
					if _, err := rpc.Call(t.Context(), k.at.Caller, rpc.SessionDestroy, &rpc.SessionRequest{ID: mine}); err != nil {
						t.Fatal(err)
					}
					time.Sleep(after)
					if k.lock("held", theirs) {
						t.Fatal("locked before the leader was lost")
					}
					upset.do(k)
					k.Eventually(after+delay+lab.Recovery-time.Since(began), "the lock delay ends", k.acquires("held", theirs))
					if took := time.Since(began); took < delay {
						t.Errorf("locked %v after the session ended, in spite of a delay of %v", took, delay)
					}
				})
			})
		}
	}
}
