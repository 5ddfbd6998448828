package history

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"time"

	"consul.internal/model/catalog"
)

const (
	// queueBytes is the capacity of each of a Log's queues, enough for about 8,000 changes.
	queueBytes = 2 << 20
	// maxMarks limits each list that maps raft indexes to times. It is enough for a week at one entry per minute.
	maxMarks = 7 * 24 * 60
)

// Log retains the most recent changes. It is safe for concurrent use.
type Log struct {
	now      func() time.Time
	removals Removals

	mu sync.Mutex
	// Changes are queued by kind, so that frequent KV writes cannot evict a check failure.
	queues           [4]queue
	seconds, minutes marks
	began            time.Time
	failing          map[checkID]time.Time // when each failing check entered its current status
}

type checkID struct{ node, id string }

func idOf(node, id string) checkID { return checkID{catalog.Fold(node), catalog.Fold(id)} }

// queue is a size-limited list of changes, oldest first.
type queue struct {
	changes []*Change
	bytes   int
	dropped time.Time // time of the newest change that was dropped
}

func queueOf(k Kind) int {
	switch k {
	case Check:
		return 0
	case Instance, Node:
		return 1
	case Key, Session:
		return 2
	}
	return 3
}

func (q *queue) add(c *Change) {
	q.changes, q.bytes = append(q.changes, c), q.bytes+c.size()
	for q.bytes > queueBytes {
		q.bytes, q.dropped = q.bytes-q.changes[0].size(), q.changes[0].At
		q.changes[0], q.changes = nil, q.changes[1:]
	}
}

// mark records the first raft index applied within a given second or minute.
type mark struct {
	index uint64
	unix  int64
}

type marks []mark

func (m *marks) add(index uint64, unix, step int64) {
	if n := len(*m); n == 0 || (*m)[n-1].unix/step != unix/step {
		*m = append((*m)[max(0, n+1-maxMarks):], mark{index, unix})
	}
}

// Moment is the time of a change. The zero value is an unknown time.
type Moment struct {
	At     time.Time
	Before bool // the change is older than the history, which begins at At
}

func New(now func() time.Time) *Log {
	l := &Log{now: now, removals: Removals{now: now, changed: make(chan struct{}, 1)}}
	l.Reset()
	l.removals.Reset()
	return l
}

// Removals returns the log's record of removed names.
func (l *Log) Removals() *Removals { return &l.removals }

// Reset forgets the changes, but not the removed names. It is called when the entire state has been replaced.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.queues[:])
	l.seconds, l.minutes, l.began, l.failing = nil, nil, l.now(), map[checkID]time.Time{}
}

// Record logs a change made by the transaction that begins at the given raft index. If listed is false, Record drops the change and
// only notes the time of the index, for Log.When.
func (l *Log) Record(index uint64, c Change, listed bool) {
	c.At, c.Index = l.now(), index
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seconds.add(index, c.At.Unix(), 1)
	l.minutes.add(index, c.At.Unix(), 60)
	if !listed {
		return
	}
	l.queues[queueOf(c.Kind)].add(new(c))
	if c.To == catalog.Warning || c.To == catalog.Critical {
		l.failing[idOf(c.Node, c.ID)] = c.At
	} else if c.Kind == Check {
		delete(l.failing, idOf(c.Node, c.ID))
	}
}

// List returns up to limit changes that are of the given kind ("" for any) and satisfy wanted,
// newest first. It also returns the time after which the list is complete.
func (l *Log) List(kind Kind, limit int, wanted func(*Change) bool) (list []*Change, since time.Time) {
	l.mu.Lock()
	since = l.began
	for i, q := range l.queues {
		if kind == "" || i == queueOf(kind) {
			list = append(list, q.changes...)
			if q.dropped.After(since) {
				since = q.dropped
			}
		}
	}
	l.mu.Unlock()
	list = slices.DeleteFunc(list, func(c *Change) bool { return (kind != "" && c.Kind != kind) || !wanted(c) })
	slices.SortFunc(list, func(a, b *Change) int {
		if a.Index != b.Index {
			return cmp.Compare(b.Index, a.Index)
		}
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Name, b.Name))
	})
	if len(list) > limit && list[limit].At.After(since) {
		since = list[limit].At
	}
	return list[:min(limit, len(list))], since
}

// When returns the time at which a raft index was applied, accurate to the second for recent indexes
// and to the minute for older ones.
func (l *Log) When(index uint64) Moment {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range []marks{l.seconds, l.minutes} {
		if i := sort.Search(len(m), func(i int) bool { return m[i].index > index }); i > 0 {
			return Moment{At: time.Unix(m[i-1].unix, 0)}
		}
	}
	if len(l.minutes) == maxMarks {
		return Moment{time.Unix(l.minutes[0].unix, 0), true}
	}
	return Moment{l.began, true}
}

// FailingSince returns when the failing check c entered its current status.
func (l *Log) FailingSince(c *catalog.Check) Moment {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.failing[idOf(c.Node, c.CheckID)]; ok {
		return Moment{At: at}
	}
	return Moment{l.began, true}
}
