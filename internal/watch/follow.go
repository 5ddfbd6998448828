package watch

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"time"

	"consul.internal/internal/sleep"

	"github.com/hashicorp/consul/api"
)

const (
	// firstRetry is the pause after the first failure: an election is over by then.
	firstRetry = time.Second
	// lastRetry is the longest pause, so that a watch works again soon after an outage.
	lastRetry = 30 * time.Second
)

// Calls are the callbacks of Follow. They never run at the same time.
type Calls struct {
	// Changed receives the first result and each one that differs from the one before.
	// An error ends the watch.
	Changed func(ctx context.Context, index uint64, value any) error
	// Failed receives the error of a query and the pause before the next attempt. An
	// error ends the watch; optional.
	Failed func(err error, again time.Duration) error
	// CheckRights passes a CutError to Failed instead of an answer that ACLs have cut to Changed.
	CheckRights bool
	// Token returns a context that ends when the client's token changes; optional. The query
	// is then repeated at once.
	Token func() context.Context
}

// NoEvents reports whether value is an empty list of events. Handlers are not called
// for it: an event watch starts with one.
func NoEvents(value any) bool {
	events, ok := value.([]*api.UserEvent)
	return ok && len(events) == 0
}

// Follow repeats the query until ctx ends, or a callback returns an error, which it
// returns.
func Follow(ctx context.Context, client *api.Client, q Query, calls Calls) error {
	f := &follower{client: client, query: q, calls: calls, retry: firstRetry, token: context.Background()}
	for ctx.Err() == nil {
		if err := f.step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// follower is the state of Follow.
type follower struct {
	client *api.Client
	query  Query
	calls  Calls

	token  context.Context // see Calls.Token
	index  uint64
	last   any  // the last value for Changed
	called bool // Changed was called
	cut    bool // the last answer was cut by ACLs
	retry  time.Duration
}

// step performs one query, and calls Changed or waits after a failure.
func (f *follower) step(life context.Context) error {
	events := f.query.Type == "event" // their indexes are in no order, and 0 would repeat them
	if f.calls.Token != nil {
		if token := f.calls.Token(); token != f.token {
			f.token, f.retry = token, firstRetry
			if !events {
				f.index = 0 // another token may see other items at the same index
			}
		}
	}
	ctx, cancel := context.WithCancel(life)
	defer cancel()
	defer context.AfterFunc(f.token, cancel)()

	before := f.index
	value, now, err := f.query.fetch(ctx, f.client, before)
	unchanged := f.called && (events && now == before || reflect.DeepEqual(f.last, value))
	if err == nil && f.calls.CheckRights {
		err = f.query.checkRights(ctx, f.client, f.last, value)
	}
	if ctx.Err() != nil || f.token.Err() != nil {
		return nil
	}
	if _, cut := errors.AsType[*CutError](err); cut && !events {
		f.cut, f.index = true, 0 // rights may return without a new index
	}
	if err != nil {
		return f.fail(ctx, err)
	}
	if f.cut {
		f.cut = false
		return nil // the rights may have returned only after the answer was read
	}
	f.retry = firstRetry
	if f.index = max(now, 1); now < before && !events {
		f.index = 0 // the servers' state is another one: ask for all of it
	}
	if unchanged {
		return nil
	}
	f.called, f.last = true, value
	return f.calls.Changed(life, f.index, value)
}

// fail reports an error and waits, with backoff.
func (f *follower) fail(ctx context.Context, err error) error {
	pause := f.retry/2 + rand.N(f.retry/2) // jitter
	if f.calls.Failed != nil {
		if err := f.calls.Failed(err, pause); err != nil {
			return err
		}
	}
	sleep.For(ctx, pause)
	f.retry = min(2*f.retry, lastRetry)
	return nil
}
