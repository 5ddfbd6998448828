package disklog

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestReadEnd(t *testing.T) {
	dir, snapshots := t.TempDir(), t.TempDir()
	logDir := filepath.Join(dir, "wal")
	l := openLog(t, dir, 4096)
	want := func(when string, err error, end End) {
		t.Helper()
		got, readErr := ReadEnd(logDir, snapshots)
		if err = errors.Join(err, readErr); err != nil || got.Term != end.Term || got.Index != end.Index || !got.Time.Equal(end.Time) {
			t.Fatalf("%s: ReadEnd = %+v, %v; want %+v", when, got, err, end)
		}
	}
	want("a new log", nil, End{})
	storeTerm(t, l, 1, 200, 2)
	want("a full segment", nil, End{Term: 2, Index: 200})
	at := time.Unix(1700000000, 0)
	want("a further segment", l.StoreLog(&raft.Log{Index: 201, Term: 3, AppendedAt: at}), End{Term: 3, Index: 201, Time: at})
	want("a truncated log", l.DeleteRange(151, 201), End{Term: 2, Index: 150})
	want("an older snapshot", os.WriteFile(filepath.Join(snapshots, "100-1-5.snap"), nil, 0o600), End{Term: 2, Index: 150})
	want("a newer snapshot", os.WriteFile(filepath.Join(snapshots, "300-4-6.snap"), nil, 0o600), End{Term: 4, Index: 300})
	want("an emptied log", errors.Join(l.DeleteRange(1, 150), l.Close()), End{Term: 4, Index: 300})

	segments, err := filepath.Glob(filepath.Join(logDir, "*.wal"))
	for _, path := range segments {
		err = errors.Join(err, os.Remove(path), syscall.Mkfifo(path, 0o600))
	}
	if _, got := ReadEnd(logDir, snapshots); err != nil || !IsDamage(got) {
		t.Errorf("with pipes as segments (%v): ReadEnd = %v, want damage", err, got)
	}
}
