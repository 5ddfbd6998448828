package disklog

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
)

// TestSegmentOfAKilledServerBecomesPrivate covers a kill between the creation of a segment and the change of its mode.
func TestSegmentOfAKilledServerBecomesPrivate(t *testing.T) {
	dir := t.TempDir()
	openAndClose := func() {
		mark, _, err := OpenMark(filepath.Join(dir, "mark"))
		if err != nil {
			t.Fatal(err)
		}
		l, err := OpenLog(Config{
			Dir: filepath.Join(dir, "wal"), SegmentSize: 1 << 20, Mark: mark, Gate: NewGate(zap.NewNop()), Logger: zap.NewNop(),
		})
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	openAndClose()
	segments, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if len(segments) != 1 {
		t.Fatalf("segments %v (%v), want one", segments, err)
	}
	if err := os.Chmod(segments[0], 0o644); err != nil {
		t.Fatal(err)
	}
	openAndClose()
	info, err := os.Stat(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != 0o600 {
		t.Errorf("the segment has mode %v, want it private", info.Mode())
	}
}
