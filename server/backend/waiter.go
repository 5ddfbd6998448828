package backend

import (
	"context"
	"time"

	"github.com/hashicorp/go-memdb"
)

// maxSelectChannels is the number of channels that wait selects over without memdb's help. Most
// blocking queries watch no more: an entry or prefix, its tombstones, the database, the default policy, the token, its
// block, and two policies or roles.
const maxSelectChannels = 8

// waiter bounds the total wait of one blocking query. Its timer starts with the first wait.
type waiter struct {
	max   time.Duration
	timer *time.Timer
	ends  time.Time
}

// wait blocks until a channel in ws fires. It returns false on timeout or when ctx is done.
//
// It avoids memdb's WatchCtx where possible, since that uses 1.4 KiB of stack regardless of the
// number of channels and would double the stack of every blocked query.
func (p *waiter) wait(ctx context.Context, ws memdb.WatchSet) bool {
	if p.timer == nil {
		p.timer, p.ends = time.NewTimer(p.max), time.Now().Add(p.max)
	}
	if len(ws) > maxSelectChannels {
		return waitMany(ctx, p.ends, ws)
	}
	var few [maxSelectChannels]<-chan struct{}
	copyChannels(&few, ws)
	select {
	case <-few[0]:
	case <-few[1]:
	case <-few[2]:
	case <-few[3]:
	case <-few[4]:
	case <-few[5]:
	case <-few[6]:
	case <-few[7]:
	case <-p.timer.C:
		return false
	case <-ctx.Done():
		return false
	}
	return true
}

// copyChannels is not inlined, so that its stack frame is released before the wait.
//
//go:noinline
func copyChannels(few *[maxSelectChannels]<-chan struct{}, ws memdb.WatchSet) {
	i := 0
	for ch := range ws {
		few[i] = ch
		i++
	}
}

//go:noinline
func waitMany(ctx context.Context, ends time.Time, ws memdb.WatchSet) bool {
	timed, cancel := context.WithDeadline(ctx, ends)
	defer cancel()
	return ws.WatchCtx(timed) == nil
}

func (p *waiter) stop() {
	if p.timer != nil {
		p.timer.Stop()
	}
}
