package history

import (
	"slices"
	"sync"
	"time"

	"consul.internal/internal/notify"
)

// A name is removed when a service loses its last instance, or when a name in a DNS zone loses its last record.
// The services form one scope, and each zone is another. A removed name is recent for ten minutes, unless it returns.
// When a write leaves too many recent names in a scope (see isMass), they all join a report.
// The report ends when most of its names have returned, or when all are forgotten.
// Its names then no longer count, so that the remainder of a repaired removal does not trigger another report.
//
// For example, a zone has 30 names and loses one each second. The tenth starts a report, and the other twenty join it. The report
// ends when the sixteenth name returns.
const (
	// RemovalWindow is the time within which removals add up.
	RemovalWindow = 10 * time.Minute
	// RemovalMemory is how long a removed name is remembered.
	RemovalMemory = time.Hour
	// MassNames is the size of the smallest mass removal.
	MassNames = 10
	// massServices is the number of services whose removal counts as a mass removal regardless of the datacenter's size.
	massServices = 100
	// serviceBytes limits the memory for removed services.
	serviceBytes = 8 << 20
	// recordBytes limits the memory for the removed names of all zones. It is enough for a third of the largest zone.
	recordBytes = 24 << 20
)

// NameChange lists the names that one log entry has added to a scope, and removed from it.
type NameChange struct {
	Zone           string // canonical; "" for the services
	Added, Removed []string
	Left           int  // the number of names after the change
	Dropped        bool // the zone was deleted or has changed its type, so its former names are forgotten
	// Entry and Committed are as in Change.
	Entry, Committed uint64
	Stamp            *Stamp    // nil for services
	Appended         time.Time // when the leader has appended the entry; zero if unknown
}

// Removal says when a name was removed, and by whom.
type Removal struct {
	Name   string
	At     time.Time
	Author Author // zero if unknown
}

// Removals remembers removed names, and detects mass removals. It is safe for concurrent use.
type Removals struct {
	now     func() time.Time
	changed chan struct{} // see Changed

	mu                sync.Mutex
	services, records removalQueue // apart, so that a flood of one kind cannot evict the other
}

// removalQueue is a size-limited list of removals, oldest first.
type removalQueue struct {
	list         []*removal
	aged         int // list[:aged] is older than RemovalWindow
	bytes, limit int
	scopes       map[string]*scope
}

type removal struct {
	Removal
	entry, committed uint64
	scope            *scope
	report           *report // nil if the name has joined none
	returned, aged   bool
}

// size estimates the memory that r retains, in bytes.
func (r *removal) size() int {
	const fixed = 272
	return fixed + len(r.Name) + len(r.Author.Accessor) + len(r.Author.Name)
}

type scope struct {
	zone    string
	missing map[string]*removal
	recent  int       // missing names within RemovalWindow that have joined no report
	reports []*report // those that have not ended, oldest first
}

type report struct {
	first, last      time.Time
	entry            uint64 // of the first removal
	removed, returns int
	// These count only the names that are still remembered.
	kept, missing, recent int
}

func (m *Removals) queueOf(zone string) *removalQueue {
	if zone == "" {
		return &m.services
	}
	return &m.records
}

// Reset forgets all removals.
func (m *Removals) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.services, m.records = removalQueue{limit: serviceBytes}, removalQueue{limit: recordBytes}
}

// Record notes a change. Names must be in lower case.
// A server that catches up applies hours of log entries almost at once, so the change is evaluated at the time of its entry.
func (m *Removals) Record(c NameChange) {
	now := m.now()
	if !c.Appended.IsZero() && c.Appended.Before(now) {
		now = c.Appended
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queueOf(c.Zone)
	q.expire(now)
	if q.scopes[c.Zone] == nil && len(c.Removed) == 0 {
		return
	}
	defer notify.Signal(m.changed)
	if c.Dropped {
		delete(q.scopes, c.Zone)
		return
	}
	s := q.scope(c.Zone)
	open := len(s.reports)
	for _, name := range c.Added {
		s.noteReturn(name)
	}
	repairs := len(s.reports) < open // what such a write removes is most likely what the faulty one has added
	for _, name := range c.Removed {
		r := &removal{Removal: Removal{Name: name, At: now}, entry: c.Entry, committed: c.Committed, scope: s, aged: repairs}
		if c.Stamp != nil {
			r.At, r.Author = time.UnixMilli(c.Stamp.Time), c.Stamp.Author
		}
		s.noteReturn(name) // after a crash, an entry may be applied that the loaded removals already contain
		q.add(r)
	}
	if len(c.Removed) > 0 && !repairs && s.isMass(c.Left) {
		q.report(s)
	}
	q.expire(now)
}

// scope returns the scope of a zone, and creates it if necessary.
func (q *removalQueue) scope(zone string) *scope {
	if q.scopes == nil {
		q.scopes = map[string]*scope{}
	}
	if q.scopes[zone] == nil {
		q.scopes[zone] = &scope{zone: zone, missing: map[string]*removal{}}
	}
	return q.scopes[zone]
}

// add appends r to the queue, and counts it in its scope and its report.
func (q *removalQueue) add(r *removal) {
	q.list, q.bytes = append(q.list, r), q.bytes+r.size()
	p := r.report
	if p != nil {
		p.kept++
	}
	if r.returned {
		return
	}
	r.scope.missing[r.Name] = r
	if p != nil {
		p.missing++
	}
	switch {
	case r.aged:
	case p != nil:
		p.recent++
	default:
		r.scope.recent++
	}
}

// attribute sets the author of the services that a log entry has just removed.
func (m *Removals) attribute(entry uint64, author Author) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := &m.services
	for i := len(q.list) - 1; i >= 0 && q.list[i].committed >= entry; i-- {
		if r := q.list[i]; r.entry == entry {
			q.bytes -= r.size()
			r.Author = author
			q.bytes += r.size()
			notify.Signal(m.changed)
		}
	}
}

// isMass reports whether the recently removed names amount to a mass removal. The left argument is the number of names that remain.
func (s *scope) isMass(left int) bool {
	n := s.recent
	if len(s.reports) > 0 {
		n += s.reports[len(s.reports)-1].recent
	}
	return (n >= MassNames && 3*n >= n+left) || (s.zone == "" && n >= massServices)
}

// report adds the recently removed names of s to the scope's latest report. If that report has no recent names, it starts a new report.
func (q *removalQueue) report(s *scope) {
	if n := len(s.reports); n == 0 || s.reports[n-1].recent == 0 {
		s.reports = append(s.reports, new(report))
	}
	p := s.reports[len(s.reports)-1]
	p.last = q.list[len(q.list)-1].At
	for i := len(q.list) - 1; s.recent > 0; i-- {
		r := q.list[i]
		if r.scope != s || r.report != nil || r.returned || r.aged {
			continue
		}
		if p.removed == 0 || r.entry < p.entry {
			p.first, p.entry = r.At, r.entry
		}
		r.report = p
		s.recent--
		p.removed++
		p.kept++
		p.missing++
		p.recent++
	}
}

func (s *scope) noteReturn(name string) {
	r := s.missing[name]
	if r == nil {
		return
	}
	r.age()
	r.returned = true
	delete(s.missing, name)
	if p := r.report; p != nil {
		p.returns++
		p.missing--
		s.endIfOver(p)
	}
}

// age stops counting r as recent.
func (r *removal) age() {
	switch {
	case r.aged:
	case r.report != nil:
		r.report.recent--
	default:
		r.scope.recent--
	}
	r.aged = true
}

func (s *scope) endIfOver(p *report) {
	if p.kept == 0 || 2*p.missing < p.kept {
		s.reports = slices.DeleteFunc(s.reports, func(o *report) bool { return o == p })
	}
}

// expire ages the removals, and forgets those that are too old or too many.
func (q *removalQueue) expire(now time.Time) {
	for ; q.aged < len(q.list) && now.Sub(q.list[q.aged].At) > RemovalWindow; q.aged++ {
		q.list[q.aged].age()
	}
	for len(q.list) > 0 && (q.bytes > q.limit || now.Sub(q.list[0].At) >= RemovalMemory) {
		r, s := q.list[0], q.list[0].scope
		q.list[0], q.list = nil, q.list[1:]
		q.aged, q.bytes = max(0, q.aged-1), q.bytes-r.size()
		r.age()
		if !r.returned {
			delete(s.missing, r.Name)
		}
		if p := r.report; p != nil {
			p.kept--
			if !r.returned {
				p.missing--
			}
			s.endIfOver(p)
		}
		if len(s.missing) == 0 && q.scopes[s.zone] == s {
			delete(q.scopes, s.zone)
		}
	}
}

// Find returns the removal of a name that has not returned, or nil.
func (m *Removals) Find(zone, name string) *Removal {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queueOf(zone)
	q.expire(m.now())
	if s := q.scopes[zone]; s != nil && s.missing[name] != nil {
		return new(s.missing[name].Removal)
	}
	return nil
}

// Vanished returns the readable services that have not returned, the newest first, and at most massServices of them.
func (m *Removals) Vanished(readable func(name string) bool) (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.services.expire(m.now())
	for _, r := range slices.Backward(m.services.list) {
		if !r.returned && len(names) < massServices && readable(r.Name) {
			names = append(names, r.Name)
		}
	}
	return names
}
