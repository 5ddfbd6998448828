package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/server/leader"
	"consul.internal/store"
	"consul.internal/test/stubs"
)

// fixture is a leading server in memory, with Leases and Janitor.
type fixture struct {
	*store.Store
	t      *testing.T
	leases *leader.Leases
}

func newKeeper(t *testing.T, change ...func(*store.Deps)) *fixture {
	addr, tr := raft.NewInmemTransport("127.0.0.1:8300")
	tr.Connect(addr, tr)
	cfg := store.DefaultConfig()
	cfg.NodeID, cfg.Bootstrap = "aaaaaaaa-1111-1111-1111-111111111111", true
	deps := stubs.Store(cfg, store.Deps{Logger: zap.NewNop(), Transport: tr})
	for _, c := range change {
		c(&deps)
	}
	s, err := store.New(cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	k := &fixture{Store: s, t: t, leases: &leader.Leases{Store: s, Log: zap.NewNop()}}
	janitor := &leader.Janitor{Store: s, Log: zap.NewNop()}
	s.RunLeader(k.leases.Run)
	s.RunLeader(janitor.EndLockDelays)
	s.RunLeader(janitor.ReapTombstones)
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Register(t.Context(), &catalog.Registration{Node: &catalog.Node{Name: "n1", Address: "10.0.0.1"}}); err != nil {
		t.Fatal(err)
	}
	return k
}

func (k *fixture) create(s kv.Session) {
	k.t.Helper()
	s.Node = "n1"
	if err := k.Store.CreateSession(k.t.Context(), &s); err != nil {
		k.t.Fatal(err)
	}
}

func (k *fixture) session(id string) *kv.Session {
	_, s := k.State().Sessions().Get(nil, id)
	return s
}

func (k *fixture) change(op kv.KeyOp) bool {
	k.t.Helper()
	done, err := k.Store.ChangeKey(k.t.Context(), &op)
	if err != nil {
		k.t.Fatal(err)
	}
	return done
}

func (k *fixture) close() {
	if err := k.Close(); err != nil {
		k.t.Error(err)
	}
}

// TestLeases checks that a session ends twice its TTL after the last renewal, and not before.
func TestLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeper(t)
		defer k.close()
		k.create(kv.Session{ID: "short", TTL: "10s"})
		k.create(kv.Session{ID: "long", TTL: "1h"})
		k.create(kv.Session{ID: "endless"})
		for range 5 {
			time.Sleep(19 * time.Second)
			s := k.session("short")
			if s == nil {
				t.Fatal("ended before its time")
			}
			if !k.leases.Renew(s) {
				t.Fatal("not renewed")
			}
		}
		time.Sleep(19 * time.Second)
		if k.session("short") == nil {
			t.Fatal("ended before its time")
		}
		time.Sleep(2 * time.Second)
		if k.session("short") != nil || k.session("long") == nil || k.session("endless") == nil {
			t.Errorf("short %v, long %v, endless %v", k.session("short"), k.session("long"), k.session("endless"))
		}
		time.Sleep(2 * time.Hour)
		if k.session("long") != nil || k.session("endless") == nil {
			t.Errorf("long %v, endless %v", k.session("long"), k.session("endless"))
		}
	})
}

// TestLockDelay checks that a key cannot be locked during the lock delay of an ended session.
func TestLockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeper(t)
		defer k.close()
		k.create(kv.Session{ID: "a", LockDelay: 10 * time.Second})
		k.create(kv.Session{ID: "b", LockDelay: 2 * time.Minute}) // cut to a minute
		k.create(kv.Session{ID: "c"})
		if !k.change(kv.KeyOp{Verb: kv.Lock, Key: "ka", Session: "a"}) || !k.change(kv.KeyOp{Verb: kv.Lock, Key: "kb", Session: "b"}) {
			t.Fatal("not locked")
		}
		if err := k.Store.DestroySessions(t.Context(), "a", "b"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9900 * time.Millisecond)
		if k.change(kv.KeyOp{Verb: kv.Lock, Key: "ka", Session: "c"}) {
			t.Fatal("locked within the delay")
		}
		time.Sleep(200 * time.Millisecond)
		if !k.change(kv.KeyOp{Verb: kv.Lock, Key: "ka", Session: "c"}) {
			t.Fatal("not locked after the delay")
		}
		time.Sleep(49 * time.Second)
		if k.change(kv.KeyOp{Verb: kv.Lock, Key: "kb", Session: "c"}) {
			t.Fatal("locked within the delay")
		}
		time.Sleep(2 * time.Second)
		if !k.change(kv.KeyOp{Verb: kv.Lock, Key: "kb", Session: "c"}) {
			t.Fatal("not locked after the delay")
		}
	})
}

// TestTombstones checks that old tombstones are deleted, and that no index decreases.
func TestTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeper(t)
		defer k.close()
		k.change(kv.KeyOp{Verb: kv.Set, Key: "a"})
		k.change(kv.KeyOp{Verb: kv.Delete, Key: "a"})
		time.Sleep(14 * time.Minute)
		k.change(kv.KeyOp{Verb: kv.Set, Key: "b"})
		k.change(kv.KeyOp{Verb: kv.Delete, Key: "b"})
		before, _ := k.State().Keys().Get(nil, "a")
		if n := k.State().Keys().Tombstones(); n != 2 {
			t.Fatalf("%d tombstones", n)
		}
		time.Sleep(2 * time.Minute)
		if n := k.State().Keys().Tombstones(); n != 1 {
			t.Errorf("%d tombstones", n)
		}
		time.Sleep(14 * time.Minute)
		if n := k.State().Keys().Tombstones(); n != 0 {
			t.Errorf("%d tombstones", n)
		}
		if after, _ := k.State().Keys().Get(nil, "a"); after < before {
			t.Errorf("the index went from %d to %d", before, after)
		}
	})
}

// TestNewLeaderRestartsTTLs checks that a new leader gives every session its whole TTL again.
func TestNewLeaderRestartsTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeeper(t)
		defer k.close()
		k.create(kv.Session{ID: "s", TTL: "1h"})
		time.Sleep(100 * time.Minute)
		second := &leader.Leases{Store: k.Store, Log: zap.NewNop()}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); second.Run(ctx) }()
		synctest.Wait()
		if !k.leases.Renew(k.session("s")) { // the first one's clock goes on, too
			t.Fatal("not renewed")
		}
		time.Sleep(119 * time.Minute)
		if k.session("s") == nil {
			t.Error("the session ended before its TTL on the new leader")
		}
		cancel()
		<-done
	})
}
