package saved

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type countedSyncs struct {
	file
	n *atomic.Int32
}

func (c countedSyncs) Sync() error {
	c.n.Add(1)
	return c.file.Sync()
}

func TestFileIsSyncedOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int32
		s, _ := openSaved(t, filepath.Join(t.TempDir(), "names"), func(s *Store) {
			open := s.open
			s.open = func(path string, flag int) (file, error) {
				f, err := open(path, flag)
				return countedSyncs{f, &syncs}, err
			}
		})
		s.Put(recordOf("web", 1, "a"))
		if time.Sleep(time.Minute); syncs.Load() != 0 {
			t.Errorf("got %d syncs without a wait, want 0", syncs.Load())
		}
		for range 2 {
			if ok := s.Sync(t.Context()); !ok || syncs.Load() != 1 {
				t.Errorf("Sync = %t after %d syncs, want true after 1", ok, syncs.Load())
			}
		}
	})
}
