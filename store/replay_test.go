package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/generic"
	"consul.internal/store/disklog"
	"consul.internal/store/fsm"
)

// TestReplayOfFailedEntries checks that entries that have failed when they were new fail again
// in a replay, anywhere in the log, and change nothing.
func TestReplayOfFailedEntries(t *testing.T) {
	dir := t.TempDir()
	s := open(t, testConfig(dir))
	ready(t, s)
	for n := range 200 {
		register(t, s, n)
		if n%20 > 1 {
			continue
		}
		bad := registration(1000 + n)
		bad.Checks = append(bad.Checks, &catalog.Check{CheckID: "lost", ServiceID: "nosuch"})
		if _, err := s.Register(t.Context(), bad); fault.Of(err) != fault.Invalid {
			t.Fatalf("a check of an unknown service: %v", err)
		}
	}
	want := dump(s.State())
	kill(t, dir, func(dir string) {
		s := open(t, testConfig(dir))
		ready(t, s)
		if got := dump(s.State()); got != want {
			t.Errorf("replayed %d bytes of text, want %d", len(got), len(want))
		}
	})
}

// TestReplayHasLastWrite checks that a server which was killed in a pause has its last write before it has a leader (R1).
func TestReplayHasLastWrite(t *testing.T) {
	dir := t.TempDir()
	s := open(t, testConfig(dir))
	ready(t, s)
	register(t, s, 0)
	want := dump(s.State())
	poll := time.NewTicker(markDelay / 20)
	defer poll.Stop()
	for end := time.Now().Add(10 * markDelay); s.disk.mark.Get().Committed < s.Index() && time.Now().Before(end); {
		<-poll.C
	}
	kill(t, dir, func(dir string) {
		cfg := testConfig(dir)
		cfg.slowElection = true
		if got := dump(open(t, cfg).State()); got != want {
			t.Errorf("replayed %q, want %q", got, want)
		}
	})
}

// TestCommitIsMarkedWithinASecond checks G2's limit for a write that closely follows another one.
func TestCommitIsMarkedWithinASecond(t *testing.T) {
	withImages(t, nil, func(t *testing.T, l imageLab) {
		s := l.settled(1, time.Minute)
		time.Sleep(time.Minute)
		register(t, s, 2)
		time.Sleep(time.Millisecond)
		register(t, s, 3)
		time.Sleep(time.Second)
		if marked := s.disk.mark.Get().Committed; marked < s.Index() {
			t.Errorf("a second after the entry %d, the disk has the commit index %d", s.Index(), marked)
		}
	})
}

// TestOrderOfDatacentersIsNoUse checks that the leader's own bookkeeping does not keep a new server from joining another cluster.
func TestOrderOfDatacentersIsNoUse(t *testing.T) {
	s := new(Store)
	s.unused.path = filepath.Join(t.TempDir(), "unused")
	s.unused.set.Store(true)
	noError(t, s.noteWrite(fsm.TypeObject, &fsm.ChangeObject{Object: generic.Object{Kind: generic.KindOrder}}))
	if !s.IsUnused() {
		t.Error("storing the order has marked the data as used")
	}
}

// TestTenThousandEntries replays more entries after a snapshot than raft's own replay supports.
// They are written to the log like raft does it.
func TestTenThousandEntries(t *testing.T) {
	dir := t.TempDir()
	s := open(t, testConfig(dir))
	ready(t, s)
	register(t, s, 0)
	if err := s.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	register(t, s, 1)
	shut(t, s)
	m, _, err := disklog.OpenMark(filepath.Join(dir, "raft", "mark"))
	if err != nil {
		t.Fatal(err)
	}
	l, err := disklog.OpenLog(disklog.Config{
		Dir: filepath.Join(dir, "raft", "wal"), SegmentSize: 1 << 20, Mark: m, Gate: disklog.NewGate(zap.NewNop()), Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	var last raft.Log
	if _, err := l.Read(m.Get().Acked, &last); err != nil {
		t.Fatal(err)
	}
	const more, batch = 10_000, 500
	for n := 0; n < more; n += batch {
		entries := make([]*raft.Log, batch)
		for i := range entries {
			cmd, err := s.fsm.Encode(fsm.TypeAutopilot, fsm.SetAutopilot{Config: catalog.Autopilot{MaxTrailingLogs: uint64(n + i)}}, capability.Latest)
			if (n+i)%20 == 0 { // of registrations alone the test would be slow
				cmd, err = s.fsm.Encode(fsm.TypeRegister, registration(100+n+i), capability.Latest)
			}
			if err != nil {
				t.Fatal(err)
			}
			entries[i] = &raft.Log{Index: last.Index + uint64(n+i+1), Term: last.Term, Type: raft.LogCommand, Data: cmd}
		}
		if err := l.StoreLogs(entries); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(m.Set(last.Index+more, last.Index+more, true), l.Close()); err != nil {
		t.Fatal(err)
	}
	s = open(t, testConfig(dir))
	if got := s.Index(); got != last.Index+more {
		t.Errorf("replayed to %d, want %d", got, last.Index+more)
	}
	ready(t, s)
	for _, n := range []int{0, 1, 100, 80 + more} {
		if _, ok := s.State().Node(fmt.Sprintf("n%d", n)); !ok {
			t.Errorf("n%d is lost", n)
		}
	}
	if got := s.Autopilot().Config().MaxTrailingLogs; got != more-1 {
		t.Errorf("the last entry is not applied: %d", got)
	}
	register(t, s, 2)
	want := digest(t, s)
	kill(t, dir, func(dir string) {
		s := open(t, testConfig(dir))
		ready(t, s)
		if got := digest(t, s); got != want {
			t.Error("the state differs after a kill with 10,000 entries in the log")
		}
	})
}
