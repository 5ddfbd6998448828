package history

import (
	"slices"
	"sort"
	"sync"
	"time"

	"consul.internal/model/catalog"
)

// maxMarks limits each list that maps raft indexes to times. It is enough for a week at one entry per minute.
const maxMarks = 7 * 24 * 60

// Changes are queued by kind, so that frequent KV writes or deploys cannot evict a check failure.
const (
	checkQueue = iota
	catalogQueue
	nameQueue
	clusterQueue
	keyQueue // this and the later queues stay in memory
	otherQueue
	queueCount
)

// queueBytes returns the capacity of a queue. A MiB holds about 3,500 changes.
func queueBytes(queue int) int { return [queueCount]int{8, 4, 4, 1, 2, 2}[queue] << 20 }

// Log retains the most recent changes. It is safe for concurrent use.
type Log struct {
	now      func() time.Time
	removals Removals

	mu               sync.Mutex
	queues           [queueCount]queue
	seconds, minutes marks
	began            time.Time // of the queues that stay in memory
	health
}

// queue is a size-limited list of changes, oldest first.
type queue struct {
	changes []*Change
	bytes   int
	dropped time.Time // time of the newest change that was dropped for lack of room
}

func queueOf(c *Change) int {
	switch c.Kind {
	case Check:
		if c.Routine {
			return catalogQueue
		}
		return checkQueue
	case Instance, Node:
		return catalogQueue
	case Name:
		return nameQueue
	case Leader, Datacenter:
		return clusterQueue
	case Key, Session:
		return keyQueue
	}
	return otherQueue
}

func (l *Log) enqueue(c *Change) {
	i := queueOf(c)
	q := &l.queues[i]
	q.changes, q.bytes = append(q.changes, c), q.bytes+c.size()
	for q.bytes > queueBytes(i) {
		q.dropped = later(q.dropped, q.pop().At)
	}
}

func (q *queue) pop() *Change {
	c := q.changes[0]
	q.changes[0], q.changes, q.bytes = nil, q.changes[1:], q.bytes-c.size()
	return c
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
	l := &Log{now: now, removals: Removals{now: now, changed: make(chan struct{}, 1)}, health: newHealth()}
	l.Reset()
	l.removals.Reset()
	return l
}

// Removals returns the log's record of removed names.
func (l *Log) Removals() *Removals { return &l.removals }

// Reset forgets the changes that stay in memory. It is called when the entire state has been replaced, and so begins a gap.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.queues[keyQueue:])
	l.seconds, l.minutes, l.began = nil, nil, l.now()
	l.beginGap(l.confirmed, Replaced)
}

// Record logs a change made by the transaction that begins at the given raft index. If listed is false, Record drops the change and
// only notes the time of the index, for Log.When. A change of the catalog needs its Entry, and the time of that entry in At.
func (l *Log) Record(index uint64, c Change, listed bool) {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seconds.add(index, now.Unix(), 1)
	l.minutes.add(index, now.Unix(), 60)
	switch {
	case !listed:
	case c.Kind.IsHealth():
		l.addEntry(new(c), now)
	default:
		c.At, c.Index = now, index
		l.enqueue(new(c))
	}
}

// Len returns the number of changes.
func (l *Log) Len() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.queues {
		n += len(l.queues[i].changes)
	}
	return n
}

// List returns up to limit changes that are of the given kind ("" for any) and satisfy wanted,
// newest first. It also returns the time after which the list is complete.
func (l *Log) List(kind Kind, limit int, wanted func(*Change) bool) (list []*Change, since time.Time) {
	l.mu.Lock()
	since = l.began
	for i, q := range l.queues {
		if kind == "" || i == queueOf(&Change{Kind: kind}) || i == queueOf(&Change{Kind: kind, Routine: true}) {
			list, since = append(list, q.changes...), later(since, q.dropped)
		}
	}
	l.mu.Unlock()
	list = slices.DeleteFunc(list, func(c *Change) bool { return (kind != "" && c.Kind != kind) || !wanted(c) })
	slices.SortFunc(list, func(a, b *Change) int { return compareTimes(b, a) })
	if len(list) > limit {
		since = later(since, list[limit].At)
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
	s := checkSubject(c.Node, c.CheckID)
	if held := l.folded[s]; held != nil {
		return Moment{At: held.last.At}
	}
	if row := l.unusual[s]; row != nil && !row.Inexact {
		return Moment{At: row.At}
	}
	return Moment{l.began, true}
}
