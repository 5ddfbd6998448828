package disklog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.uber.org/zap"
)

// openLog opens the log and the mark in dir.
func openLog(t *testing.T, dir string, segmentSize int) *Log {
	t.Helper()
	m, _, err := OpenMark(filepath.Join(dir, "mark"))
	if err != nil {
		t.Fatal(err)
	}
	l, err := OpenLog(Config{
		Dir: filepath.Join(dir, "wal"), SegmentSize: segmentSize, Mark: m, Gate: NewGate(zap.NewNop()), Logger: zap.NewNop(),
		Run: func(f func()) bool { f(); return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// storeTerm appends entries whose data names their index and term.
func storeTerm(t *testing.T, l *Log, from, to, term uint64) {
	t.Helper()
	var list []*raft.Log
	for i := from; i <= to; i++ {
		list = append(list, &raft.Log{Index: i, Term: term, Type: raft.LogCommand, Data: fmt.Appendf(nil, "%d of term %d", i, term)})
	}
	if err := l.StoreLogs(list); err != nil {
		t.Fatal(err)
	}
}

// checkTerms checks that the log consists of the entries from 1 to last, as storeTerm has written them.
func checkTerms(t *testing.T, l *Log, last uint64, term func(uint64) uint64) {
	t.Helper()
	if got, err := l.LastIndex(); err != nil || got != last {
		t.Fatalf("the log ends at %d, %v, want %d", got, err, last)
	}
	for i := uint64(1); i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || e.Term != term(i) || string(e.Data) != fmt.Sprintf("%d of term %d", i, term(i)) {
			t.Fatalf("entry %d: %+v, %v", i, e, err)
		}
	}
}

// secondTermFrom returns the terms of a log whose second term begins at the given index.
func secondTermFrom(first uint64) func(uint64) uint64 {
	return func(i uint64) uint64 {
		if i < first {
			return 1
		}
		return 2
	}
}

// TestTruncatedSegment checks that a follower that has deleted the end of its log can write on,
// and read everything after several restarts.
func TestTruncatedSegment(t *testing.T) {
	dir := t.TempDir()
	l := openLog(t, dir, 1<<20)
	storeTerm(t, l, 1, 20, 1)
	terms := map[uint64]uint64{}
	termOf := func(i uint64) uint64 { return max(terms[i], 1) }
	for round, cut := range []uint64{15, 12, 14} {
		last, err := l.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		if err := l.DeleteRange(cut, last); err != nil {
			t.Fatal(err)
		}
		term := uint64(round + 2)
		storeTerm(t, l, cut, cut+8, term)
		for i := cut; i <= cut+8; i++ {
			terms[i] = term
		}
		checkTerms(t, l, cut+8, termOf)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = openLog(t, dir, 1<<20)
		checkTerms(t, l, cut+8, termOf)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	// Each cut sealed a segment that is nearly empty; only the last has its whole room.
	files, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(files) < 3 {
		t.Fatal(files, err)
	}
	slices.Sort(files)
	for _, f := range files[:len(files)-1] {
		if fi, err := os.Stat(f); err != nil || fi.Size() > 8<<10 {
			t.Errorf("%s: %d bytes, %v", f, fi.Size(), err)
		}
	}
}

// TestUnfinishedTruncation opens logs whose truncation from entry 15 on has left its work half done.
func TestUnfinishedTruncation(t *testing.T) {
	unlist := func(st *types.PersistentState) {
		st.Segments = st.Segments[:1]
		st.Segments[0].SealTime, st.Segments[0].MaxIndex, st.Segments[0].IndexStart = time.Time{}, 0, 0
	}
	for _, c := range []struct {
		name string
		kept int64 // bytes of the index frame and its commit frame that are on disk
		list func(*types.PersistentState)
		last uint64
	}{
		{"releases up to 0.4.0 write no index", 0, func(st *types.PersistentState) { st.Segments[0].IndexStart = 0 }, 14},
		{"killed while the index is written", frameHeader + 12, unlist, 20},
		{"killed before the list is written", frameHeader + 20*4 + frameHeader, unlist, 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			l := openLog(t, dir, 1<<20)
			storeTerm(t, l, 1, 20, 1)
			if err := errors.Join(l.DeleteRange(15, 20), l.Close()); err != nil {
				t.Fatal(err)
			}
			var doc metaDoc
			meta := filepath.Join(dir, "wal", metaFile)
			if err := ReadSealed(meta, metaMagic, &doc); err != nil {
				t.Fatal(err)
			}
			first := doc.State.Segments[0]
			path := filepath.Join(dir, "wal", segment.FileName(first))
			end := int64(first.IndexStart) - frameHeader + c.kept
			c.list(&doc.State)
			if err := errors.Join(os.Truncate(path, end), os.Truncate(path, 1<<20), WriteSealed(meta, metaMagic, doc)); err != nil {
				t.Fatal(err)
			}

			l = openLog(t, dir, 1<<20)
			storeTerm(t, l, c.last+1, 25, 2)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			l = openLog(t, dir, 1<<20)
			defer l.Close()
			checkTerms(t, l, 25, secondTermFrom(c.last+1))
		})
	}
}

// TestTruncateWhileSegmentsChange deletes the end of the log right after a write that has filled a segment, while raft-wal
// adds the next segment in the background. It calls raft-wal itself, because syncing the mark would give that a head start.
func TestTruncateWhileSegmentsChange(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 5 {
		dir := t.TempDir()
		l := openLog(t, dir, 1<<10)
		storeTerm(t, l, 1, 20, 1)
		if err := l.wal.DeleteRange(15, 20); err != nil {
			t.Fatal(err)
		}
		storeTerm(t, l, 15, 16, 2)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = openLog(t, dir, 1<<10)
		checkTerms(t, l, 16, secondTermFrom(15))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
