package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// redialPause is the pause between attempts to replicate to a follower that is down.
const redialPause = 200 * time.Millisecond

// dialError marks a call that failed because no connection could be opened.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// AppendEntries implements raft.Transport. While a follower is down, it retries replication calls
// itself, because raft would back off for up to 10 s. Heartbeats have no such backoff, so a
// returning follower would appear up to date while still serving its old state.
func (d *Guard) AppendEntries(id raft.ServerID, addr raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	for {
		err := d.appendEntries(id, addr, in, out)
		if err == nil || isHeartbeat(in) || !errors.As(err, new(dialError)) {
			return err
		}
		if !d.cfg.Redial(id, addr, in.Term) {
			return err
		}
		select {
		case <-time.After(redialPause):
		case <-d.closed:
			return err
		}
	}
}
