package watch

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/sleep"
)

const (
	// firstRetry is the initial backoff after a failure, long enough for a leader election.
	firstRetry = time.Second
	// lastRetry is the maximum backoff, so that a watch recovers soon after an outage.
	lastRetry = 30 * time.Second
)

// Calls holds the callbacks for Run. They are never called concurrently.
type Calls struct {
	// Changed is called with the first result and whenever the result changes. Returning an
	// error stops the watch.
	Changed func(ctx context.Context, index uint64, value any) error
	// Failed is called with a query's error and the delay before the retry. Returning an error
	// stops the watch. Optional.
	Failed func(err error, again time.Duration) error
	// CheckRights compares the new result (value) with the previous result (last), and returns a CutError if ACLs have removed
	// items. The watch then calls Failed instead of Changed. CheckRights is optional; package watchrights implements it.
	CheckRights func(ctx context.Context, client *api.Client, q *Query, last, value any) error
	// Token returns a context that is canceled when the client's token changes, which restarts
	// the query immediately. Optional.
	Token func() context.Context
}

// CutError reports that a result is incomplete because the token lacks a permission.
type CutError struct{ Lacks string }

func (e *CutError) Error() string {
	return fmt.Sprintf("ACLs cut the answer, so the handler is not called: the token lacks %s. "+
		"Give the watch a token with this permission (its own, or the agent's default token), "+
		"or restart the watch to accept fewer items", e.Lacks)
}

// NoEvents reports whether value is an empty event list. An event watch starts with such a
// result, and handlers should not be run for it.
func NoEvents(value any) bool {
	events, ok := value.([]*api.UserEvent)
	return ok && len(events) == 0
}

// Run runs q repeatedly as a blocking query. It returns the first error from a callback, or
// nil when ctx is done.
func Run(ctx context.Context, client *api.Client, q Query, calls Calls) error {
	f := &watcher{client: client, query: q, calls: calls, token: context.Background()}
	for ctx.Err() == nil {
		if err := f.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// watcher is the state of Run.
type watcher struct {
	client *api.Client
	query  Query
	calls  Calls

	token    context.Context // canceled when the client's token changes
	index    uint64
	last     any  // last value passed to Changed
	called   bool // Changed has been called at least once
	cut      bool // the last result caused a CutError
	failures int  // consecutive failed queries
}

// step performs one query, and calls Changed or waits after a failure.
func (f *watcher) step(life context.Context) error {
	events := f.query.Type == "event" // event indexes are unordered, and resetting to 0 would replay events
	if f.calls.Token != nil {
		if token := f.calls.Token(); token != f.token {
			f.token, f.failures = token, 0
			if !events {
				f.index = 0 // the new token may see different items at the same index
			}
		}
	}
	ctx, cancel := context.WithCancel(life)
	defer cancel()
	defer context.AfterFunc(f.token, cancel)()

	before := f.index
	value, now, err := f.query.fetch(ctx, f.client, before)
	unchanged := f.called && ((events && now == before) || reflect.DeepEqual(f.last, value))
	if err == nil && f.calls.CheckRights != nil {
		err = f.calls.CheckRights(ctx, f.client, &f.query, f.last, value)
	}
	if ctx.Err() != nil || f.token.Err() != nil {
		return nil
	}
	if _, cut := errors.AsType[*CutError](err); cut && !events {
		f.cut, f.index = true, 0 // permissions can be restored without the index changing
	}
	if err != nil {
		return f.fail(ctx, err)
	}
	if f.cut {
		f.cut = false
		return nil // query again: this result may predate the restored permissions
	}
	f.failures = 0
	f.index = max(now, 1)
	if now < before && !events {
		f.index = 0 // the index went backwards, so the servers' state was replaced; start over
	}
	if unchanged {
		return nil
	}
	f.called, f.last = true, value
	return f.calls.Changed(life, f.index, value)
}

// fail reports an error and waits, with backoff.
func (f *watcher) fail(ctx context.Context, err error) error {
	f.failures++
	pause := sleep.Backoff(f.failures, firstRetry, lastRetry)
	if f.calls.Failed != nil {
		if err := f.calls.Failed(err, pause); err != nil {
			return err
		}
	}
	sleep.For(ctx, pause)
	return nil
}
