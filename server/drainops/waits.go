package drainops

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/arrival"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/server/inquiryops"
)

const (
	// roundPause is the least time between the beginnings of two rounds that ask client agents.
	roundPause = time.Second
	// waitMemory is how long a wait outlasts its last caller.
	waitMemory = 10 * time.Second
	// maxWaits limits the waits at once.
	maxWaits = 4096
)

// waitKey identifies one wait for a drain or for one period of maintenance, within one history of the cluster.
type waitKey struct {
	caller    [sha256.Size]byte // a later wait must ask the agents that have joined meanwhile
	cluster   string
	epoch     uint64
	node, id  string
	createdAt uint64
}

// waits asks the agents about all awaited changes together. It has no goroutine: one of the callers runs the round, and the others use
// its result. Nothing is sent while nobody waits.
type waits struct {
	inquiries *inquiryops.Ops
	dnsToken  func() string

	asking backend.Lock // held during a round; guards next
	next   time.Time    // when client agents may be asked again

	mu      sync.Mutex
	all     map[waitKey]*wait
	callers map[*wait]int
	rounds  uint64
}

// join returns the wait for a change, which begin creates if there is none. The caller must call leave.
func (ws *waits) join(key waitKey, begin func() *wait) (*wait, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	maps.DeleteFunc(ws.all, func(_ waitKey, w *wait) bool { return ws.callers[w] == 0 && time.Since(w.polled) > waitMemory })
	if old := ws.all[key]; old == nil || old.obsolete {
		if old == nil && len(ws.all) >= maxWaits {
			return nil, fault.Newf(fault.RateLimited, "the leader already waits for %d changes: try again later", maxWaits)
		}
		ws.mu.Unlock()
		w := begin()
		ws.mu.Lock()
		if old != nil {
			w.run = old.run
			for dc, agents := range old.expected {
				maps.Copy(w.expect(dc), agents)
			}
		}
		if now := ws.all[key]; now == nil || now == old {
			ws.all[key] = w
		}
	}
	ws.callers[ws.all[key]]++
	return ws.all[key], nil
}

func (ws *waits) leave(w *wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.polled = time.Now()
	if ws.callers[w]--; ws.callers[w] == 0 {
		delete(ws.callers, w)
	}
}

// advance takes part in the next round, unless all agents have confirmed, and returns the report.
func (ws *waits) advance(ctx context.Context, w *wait, namer func(string) func(string) bool) (*arrival.Report, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for last := w.round; !w.isDone() && (w.round == last || !w.hasAsked()); {
		seen := ws.rounds
		ws.mu.Unlock()
		err := ws.roundAfter(ctx, seen)
		ws.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
	return w.report(namer), nil
}

// roundAfter returns when a round has ended that follows the given one.
func (ws *waits) roundAfter(ctx context.Context, seen uint64) error {
	done, err := ws.asking.Acquire(ctx)
	if err != nil {
		return err
	}
	defer done()
	if ws.rounds != seen { // only the holder of asking changes it
		return nil
	}
	if !sleep.For(ctx, time.Until(ws.next)) {
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	ws.round(deadline.Detach(ctx)) // other callers need the result too
	return nil
}

func (ws *waits) round(ctx context.Context) {
	datacenters, complete := ws.inquiries.Known(ctx)
	departed := ws.inquiries.Departed(datacenters)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	due := slices.DeleteFunc(slices.Collect(maps.Keys(ws.callers)), (*wait).isDone)
	slices.SortFunc(due, func(a, b *wait) int { return cmp.Compare(a.round, b.round) })
	due = due[:min(len(due), arrival.MaxChanges)]
	var q rpc.Question
	for _, w := range due {
		q.Arrival = append(q.Arrival, w.change)
		if w.stage != askServers {
			ws.next = time.Now().Add(roundPause)
		}
	}
	audiences := map[string]rpc.Audience{}
	for _, dc := range datacenters {
		if to, needed := audienceOf(due, dc); needed {
			audiences[dc] = to
		}
	}
	ws.mu.Unlock()
	outcomes := ws.inquiries.Ask(ctx, ws.dnsToken(), q, audiences) // the caller's token may be local
	for _, dc := range departed {
		datacenters, outcomes[dc] = append(datacenters, dc), &inquiryops.Outcome{Cause: inquiry.ServersLeft}
	}
	ws.mu.Lock()
	ws.rounds++
	for place, w := range due {
		w.round = ws.rounds
		w.record(datacenters, complete, outcomes, place)
	}
}

// noteNowhere records which services have nowhere to go now. It reports false if they have found a way since the wait last looked:
// the agents have confirmed a position at which those services still gave out the instance.
func (ws *waits) noteNowhere(w *wait, now []string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(now) == 0 && len(w.nowhere) > 0 {
		return false
	}
	w.nowhere = now
	return true
}

// renew makes the next call of join begin again, with the agents that w expects.
func (ws *waits) renew(w *wait) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.obsolete = true
}
