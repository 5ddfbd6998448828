package steered

import (
	"maps"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
)

// followedIdle is how long a name counts after its last use. From then on, DNS may take over its subscription.
const followedIdle = 2 * time.Minute

// followed counts the names that listings keep subscribed. DNS shares the agent's subscriptions, and must not lose them to a proxy.
type followed struct {
	limit int

	mu    sync.Mutex
	used  map[followedName]time.Time
	large listSize // the latest list of the last caller whose list was over the limit by itself
}

// listSize records how many names a caller's list had.
type listSize struct {
	caller acl.CatalogRights
	names  int
	at     time.Time
}

type followedName struct{ datacenter, service string }

func (l *lookup) name() followedName {
	return followedName{catalog.Fold(l.datacenter), catalog.Fold(l.service)}
}

// admit refuses the lookup of a further name once the limit has been passed.
func (f *followed) admit(l *lookup) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.used) > f.limit && f.used[l.name()].IsZero() {
		return f.errLimit()
	}
	return nil
}

// note records a lookup. A name that does not exist has no subscription.
func (f *followed) note(l *lookup) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.used == nil {
		f.used = map[followedName]time.Time{}
	}
	if l.found != nil {
		f.used[l.name()] = time.Now()
	} else if l.err == nil {
		delete(f.used, l.name())
	}
}

// check returns an error if a list of so many names, or all lists together, are over the limit.
func (f *followed) check(caller acl.CatalogRights, names int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if names > f.limit || caller == f.large.caller {
		f.large = listSize{caller, names, time.Now()}
	}
	if len(f.used) > f.limit {
		f.expire()
	}
	if max(names, len(f.used)) > f.limit {
		return f.errLimit()
	}
	return nil
}

func (f *followed) expire() {
	maps.DeleteFunc(f.used, func(_ followedName, at time.Time) bool { return time.Since(at) > followedIdle })
}

func (f *followed) errLimit() error {
	return fault.Newf(fault.Unavailable, "the steered port lists at most %d names, including their remote targets, and there are more: %s",
		f.limit, condition.SteeredPortFull.Next())
}
