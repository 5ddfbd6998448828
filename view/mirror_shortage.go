package view

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// oversizedPause is how long lookups of a name that exceeds the Budget fail at once. Each attempt transfers a whole Budget.
	oversizedPause = time.Minute
	// shortageMemory is how long a shortage is reported after it has last occurred.
	shortageMemory = 15 * time.Minute
	// maxOversized limits the names that a Budget remembers as too large.
	maxOversized = 64
)

// errOversized says that one name needs more than the whole Budget.
var errOversized = errors.New("the name is too large for this agent's cache")

// Name is a subject in a datacenter.
type Name struct {
	Datacenter string
	Subject    Subject
}

func (n Name) String() string { return fmt.Sprintf("%s of %s", n.Subject, n.Datacenter) }

// Shortage lists what a Budget has recently had no room for.
type Shortage struct {
	Limits    BudgetConfig
	Oversized []Name // each of them exceeds the Budget by itself
	Evicted   int    // how often a name was evicted while it was in use
	Last      Name   // the last of those
}

// shortage is guarded by Budget.mu.
type shortage struct {
	oversized map[Name]time.Time // when each was last refused
	evicted   int
	last      Name
	lastAt    time.Time
}

func (e *entry) name() Name { return Name{e.owner.cfg.Datacenter, e.subject} }

// noteEviction records that e is evicted, if e is in use.
func (s *shortage) noteEviction(e *entry) {
	if !e.subscribed.Load() {
		return
	}
	if time.Since(s.lastAt) > shortageMemory {
		s.evicted = 0
	}
	s.evicted, s.last, s.lastAt = s.evicted+1, e.name(), time.Now()
}

func (s *shortage) noteOversized(n Name) {
	maps.DeleteFunc(s.oversized, func(_ Name, at time.Time) bool { return time.Since(at) > shortageMemory })
	if _, known := s.oversized[n]; known || len(s.oversized) < maxOversized {
		s.oversized[n] = time.Now()
	}
}

// pauses reports whether n has just proved too large.
func (b *Budget) pauses(n Name) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, known := b.shortage.oversized[n]
	return known && time.Since(at) < oversizedPause
}

// Shortage returns what has not fitted in the last minutes.
func (b *Budget) Shortage() Shortage {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Shortage{Limits: b.cfg}
	for n, at := range b.shortage.oversized {
		if time.Since(at) <= shortageMemory {
			s.Oversized = append(s.Oversized, n)
		}
	}
	slices.SortFunc(s.Oversized, func(x, y Name) int { return cmp.Compare(x.String(), y.String()) })
	if time.Since(b.shortage.lastAt) <= shortageMemory {
		s.Evicted, s.Last = b.shortage.evicted, b.shortage.last
	}
	return s
}

// dropOversized removes an entry whose update exceeds the Budget. The session goes on, because the other names depend on it.
func (t *entryTable) dropOversized(e *entry) {
	t.budget.mu.Lock()
	t.budget.shortage.noteOversized(e.name())
	t.budget.mu.Unlock()
	t.remove(e, t.errOversized(e.subject))
}

func (t *entryTable) errOversized(s Subject) error {
	why := fmt.Sprintf(`it is larger than the %d MiB that this agent has for names: see "consul status"`, t.budget.cfg.Bytes>>20)
	return &MissingError{Subject: s, Datacenter: t.cfg.Datacenter, Why: why, Listed: true}
}
