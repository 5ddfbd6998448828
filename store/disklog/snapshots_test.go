package disklog

import (
	"os"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestListDuringReap checks that a snapshot which is deleted while List runs is not reported as damaged, unlike a damaged one.
func TestListDuringReap(t *testing.T) {
	core, logs := observer.New(zap.ErrorLevel)
	s, err := OpenSnapshots(t.TempDir(), zap.New(core))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("reaped", s.Path("1-1-1")); err != nil { // is listed, but cannot be opened
		t.Fatal(err)
	}
	if err := os.WriteFile(s.Path("2-1-1"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if list, err := s.List(); err != nil || len(list) != 0 || logs.Len() != 1 {
		t.Errorf("List returned %v, %v and logged %v; want one line, for the damaged file", list, err, logs.All())
	}
}
