package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestOnlyRepeatedMessagesAreHeld checks which message waits, and for how long, after a series of idle ones.
func TestOnlyRepeatedMessagesAreHeld(t *testing.T) {
	idle := raft.AppendEntriesRequest{PrevLogEntry: 5, LeaderCommitIndex: 5}
	const never = -1
	for name, c := range map[string]struct {
		pause, write time.Duration // before the message, and until the next entry is stored
		in           raft.AppendEntriesRequest
		want         time.Duration
	}{
		"nothing happens":         {0, never, idle, IdleInterval},
		"a write begins":          {0, 30 * time.Millisecond, idle, 30 * time.Millisecond},
		"a write has begun":       {0, 0, idle, 0},
		"an entry":                {0, 0, raft.AppendEntriesRequest{PrevLogEntry: 5, LeaderCommitIndex: 5, Entries: []*raft.Log{{Index: 6}}}, 0},
		"an entry is uncommitted": {0, 0, raft.AppendEntriesRequest{PrevLogEntry: 6, LeaderCommitIndex: 5}, 0},
		"an entry is committed":   {0, 0, raft.AppendEntriesRequest{PrevLogEntry: 6, LeaderCommitIndex: 6}, 0},
		"after a stall":           {SeriesGap / 2, never, idle, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var guard Guard
			var p pace
			log := guard.Watch(raft.NewInmemStore())
			store := func(index uint64) {
				if err := log.StoreLog(&raft.Log{Index: index}); err != nil {
					t.Error(err)
				}
			}
			held := func(in raft.AppendEntriesRequest) time.Duration {
				began := time.Now()
				p.hold(&in, &guard.logEnd, nil)
				return time.Since(began)
			}
			store(5)
			for i := range 3 * Series {
				if took := held(idle); i <= Series && took > 0 {
					t.Errorf("%s: message %d of a new series is held for %v", name, i, took)
				}
			}
			time.Sleep(c.pause)
			if c.write == 0 {
				store(6)
			} else if c.write != never {
				time.AfterFunc(c.write, func() { store(6) })
			}
			if took := held(c.in); took != c.want {
				t.Errorf("%s: held for %v, want %v", name, took, c.want)
			}
			if took := held(idle); c.pause > 0 && took > 0 {
				t.Errorf("%s: the second message is held for %v", name, took)
			}
		})
	}
}
