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

func TestEachBatchIsSyncedOnce(t *testing.T) {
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
		s.Put(recordOf("db", 1, "a"))
		for _, pause := range []time.Duration{time.Second, time.Hour} {
			if time.Sleep(pause); syncs.Load() != 1 {
				t.Errorf("got %d syncs %v after a batch, want 1", syncs.Load(), pause)
			}
		}
		s.Put(recordOf("web", 2, "b"))
		for range 2 {
			if ok := s.Sync(t.Context()); !ok || syncs.Load() != 2 {
				t.Errorf("Sync = %t after %d syncs, want true after 2", ok, syncs.Load())
			}
		}
	})
}
