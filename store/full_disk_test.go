package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// TestStartOnFullDisk kills a single server and starts it without space. Its state must have every acknowledged write.
func TestStartOnFullDisk(t *testing.T) {
	for name, ops := range map[string]map[string]bool{
		"no write has failed": nil, "the next segment is missing": {"segment": true}, "the last segment is full": {"meta": true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &faults{ops: ops}
				cfg := testConfig(t.TempDir())
				cfg.DiskFaults, cfg.segmentSize = f.on, 16<<10
				s := open(t, cfg)
				ready(t, s)
				register(t, s, 0)
				f.full.Store(true)
				last := 0
				for ops != nil {
					if _, err := s.Register(t.Context(), registration(last+1)); err != nil {
						break
					}
					last++
				}
				kill(t, cfg.DataDir, func(dir string) { cfg.DataDir = dir })
				shut(t, s)
				f.ops = nil

				for range 2 { // it can also be stopped while it waits
					shut(t, s)
					s = open(t, cfg)
					ready(t, s)
					if _, ok := s.State().Node(fmt.Sprint("n", last)); !ok {
						t.Error("the last write is missing")
					}
					time.Sleep(time.Minute)
					if _, err := s.Register(t.Context(), registration(1000)); err == nil || !s.RaftStatus().Hung {
						t.Errorf("on a full disk a write returns %v, and the status is %+v", err, s.RaftStatus())
					}
				}

				f.full.Store(false)
				time.Sleep(5 * time.Second)
				register(t, s, 1001)
				want := digest(t, s)
				shut(t, s)
				s = open(t, cfg)
				ready(t, s)
				if digest(t, s) != want {
					t.Error("the state differs after another restart")
				}
			})
		})
	}
}

// TestOneOfThreeStartsOnFullDisk checks that the server keeps its state, takes no part, and catches up when there is space.
func TestOneOfThreeStartsOnFullDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, all := faulty(t, dir)
		id := l.leader().cfg.NodeID
		if err := l.write(1); err != nil {
			t.Fatal(err)
		}
		l.stop(id)
		f := all[id]
		f.full.Store(true)
		s := l.start(id)
		l.has(id, 1)
		time.Sleep(30 * time.Second)
		if err := l.write(2); err != nil {
			t.Fatal(err)
		}
		if s.Age() < time.Minute {
			t.Errorf("the state counts as %v old", s.Age())
		}
		select {
		case <-s.leadership.caughtUp:
			t.Error("the server takes its state for complete")
		default:
		}
		f.full.Store(false)
		l.has(id, 2)
		l.settled(3, 30*time.Second)
	})
}
