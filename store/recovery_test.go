package store

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/harness"
)

// TestRecoveryAndReturn recovers a cluster on one of three servers. The two others return, write
// among themselves, and then meet it. The operator keeps the recovery.
func TestRecoveryAndReturn(t *testing.T) {
	if harness.Race {
		t.Skip("servers change their addresses; see TestNewAddresses")
	}
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, t.TempDir())
		logs := l.observe()
		for _, id := range []string{"a", "b", "c"} {
			l.add(id, 3, false)
			l.start(id)
		}
		l.settled(3, time.Minute)
		noError(t, l.write(1))
		time.Sleep(time.Second)
		dir := l.nodes["a"].cfg.DataDir
		if _, err := OpenRecovery(dir); err == nil || !strings.Contains(err.Error(), "is running") {
			t.Fatalf("running server: %v", err)
		}
		for _, id := range l.ids() {
			l.stop(id)
		}
		l.start("b")
		l.start("c")
		l.settled(3, time.Minute)
		noError(t, l.write(2))
		time.Sleep(time.Second)
		l.stop("b")
		l.stop("c")

		r, err := OpenRecovery(dir)
		noError(t, err)
		if r.Self != "a" || len(r.Servers) != 3 || r.Servers[2].Name != "c" {
			t.Fatalf("OpenRecovery = %+v, want server a of 3, with c last", r)
		}
		noError(t, r.Write(r.Servers[:1]))
		noError(t, r.Close())
		l.start("a")
		l.settled(1, time.Minute)
		noError(t, l.write(3))

		l.start("b")
		l.start("c")
		time.Sleep(5 * time.Second)
		l.giveWay("b")
		l.giveWay("c")
		l.settled(3, time.Minute)
		for _, id := range l.ids() {
			l.has(id, 1)
			l.has(id, 3)
			if _, ok := l.get(id).State().Node("n2"); ok {
				t.Errorf("%s still has the dropped write", id)
			}
		}
		if n := logs.FilterMessageSnippet("drops committed").Len(); n != 2 {
			t.Errorf("%d warnings, want one of each returned server", n)
		}
	})
}

// TestSnapshotOfRecoveredCluster returns two servers to a recovered cluster whose snapshot ends before their own writes.
func TestSnapshotOfRecoveredCluster(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, faults, _, _ := shortLogLab(t, dir)
		l.stop("a")
		old := l.nodes["a"].cfg.DataDir
		for n := range 100 {
			register(t, l.settled(3, time.Minute), 100+n)
		}
		time.Sleep(time.Second)
		l.stop("b")
		l.stop("c")
		r, err := OpenRecovery(old)
		noError(t, err)
		noError(t, r.Write(r.Servers[:1]))
		noError(t, r.Close())
		l.start("a")
		outrun(t, l.settled(1, time.Minute))
		l.start("b")
		l.start("c")
		time.Sleep(5 * time.Second)
		l.giveWay("b")
		l.has("b", 10)
		l.has("c", 10)
		if n := faults.logs.FilterMessageSnippet("drops committed").Len(); n != 2 {
			t.Errorf("%d warnings, want one of each returned server", n)
		}
	})
}

// TestRecoveryDoesNotWaitForPipes opens a data directory in which the agent's user has replaced the files with pipes.
func TestRecoveryDoesNotWaitForPipes(t *testing.T) {
	dir := t.TempDir()
	noError(t, os.Mkdir(filepath.Join(dir, "raft"), 0o700))
	for _, name := range []string{"lock", membersFile} {
		noError(t, syscall.Mkfifo(filepath.Join(dir, "raft", name), 0o600))
	}
	if _, err := OpenRecovery(dir); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("OpenRecovery = %v, want a refusal of the pipe", err)
	}
}
