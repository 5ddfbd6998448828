package transfer

import (
	"context"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/catalog"
	"consul.internal/dnsserver/zone"
	"consul.internal/view"
)

// version is the zone at one serial. It is immutable.
type version struct {
	soa     *dns.SOA
	serial  uint64 // the serial of the SOA record is its lower half
	names   names
	blocks  *snapshot
	records int // without the additional names of each record
	journal journal
	rights  *rights
}

// inbox has the batches that wait for the follower.
type inbox struct {
	batches []catalog.Batch
	changes int
	rebuild bool // rebuild from the whole state instead
}

// Apply passes on a batch of changes to the state. Batches must be in order. Apply never waits.
func (s *Server) Apply(b catalog.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil {
		return
	}
	in := &s.inbox
	if b.Reset || in.rebuild || in.changes+len(b.Changes) > s.limits.pending {
		*in = inbox{rebuild: true}
	} else {
		in.batches = append(in.batches, b)
		in.changes += len(b.Changes)
	}
	select {
	case s.wake <- struct{}{}:
	default: // already woken
	}
}

// follower keeps the records up to date, in one goroutine.
type follower struct {
	s       *Server
	builder *builder
	table   *table
	dirty   map[view.Subject]bool
	// dependents has the services whose records also depend on another service, by that
	// service.
	dependents map[string]map[string]bool
	records    int
	journal    journal
	rights     *rights
}

// follow runs until ctx is done.
func (s *Server) follow(ctx context.Context, opt zone.Options) {
	if s.deps.Ready(ctx) != nil {
		return // ctx is done
	}
	f := &follower{s: s}
	for {
		s.mu.Lock()
		in, visible := s.inbox, s.rights
		s.inbox = inbox{}
		s.mu.Unlock()
		if visible.err != nil {
			in = inbox{} // SetRights has requested a rebuild
		}
		changed := false
		if in.rebuild {
			f.rebuild(opt, visible)
			changed = true
		}
		for _, b := range in.batches {
			changed = f.apply(b) || changed
		}
		if in.rebuild || len(in.batches) > 0 {
			s.publish(f.version(), changed)
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

// rebuild builds all records from the whole state. It clears the journal, because earlier
// versions may have been built with other rules.
func (f *follower) rebuild(opt zone.Options, visible *rights) {
	f.builder, f.table, f.records, f.rights = newBuilder(opt, visible), newTable(), 0, visible
	f.dirty, f.dependents = map[view.Subject]bool{}, map[string]map[string]bool{}
	f.builder.dir.OnChange(func(sub view.Subject) {
		if !catalog.IsDerived(sub.Name) {
			f.dirty[sub] = true
		}
	})
	index := f.s.deps.Index() // lookups before the state: later changes are in the inbox
	f.builder.dir.Apply(catalog.Batch{Index: index, Reset: true, Changes: f.s.deps.Snapshot()})
	f.dirty[view.Subject{Kind: view.KindService, Name: catalog.ServiceConsul}] = true // builds the apex records in any case
	f.refresh()
	f.journal = journal{oldest: index + 1}
}

// apply applies a batch and reports whether any record changed.
func (f *follower) apply(b catalog.Batch) bool {
	if b.Index <= f.builder.dir.Index() {
		return false // already in the whole state
	}
	f.builder.dir.Apply(b)
	changes := f.refresh()
	if len(changes) == 0 {
		return false
	}
	f.journal = f.journal.push(entry{b.Index, changes}, f.s.limits.journalBytes)
	return true
}

// refresh builds the records of all names that have changed, and returns the differences.
func (f *follower) refresh() (changes []change) {
	for sub := range f.dirty {
		if sub.Kind == view.KindService {
			for user := range f.dependents[sub.Name] {
				f.dirty[view.Subject{Kind: view.KindService, Name: user}] = true
			}
		}
	}
	for sub := range f.dirty {
		switch sub.Kind {
		case view.KindService:
			changes = f.replace(changes, kindService, sub.Name, f.service(sub.Name))
			if sub.Name == catalog.ServiceConsul {
				changes = f.replace(changes, kindApex, "", f.builder.apex())
			}
		case view.KindNode:
			changes = f.replace(changes, kindNode, sub.Name, f.builder.node(sub.Name))
		}
	}
	clear(f.dirty)
	slices.SortFunc(changes, func(a, b change) int { // a target may have been removed and added again
		if a.rec != b.rec {
			return compare(a.rec, b.rec)
		}
		return 0
	})
	return changes
}

// service builds the records of a service and records which other services they depend on.
// Dependencies are never removed, which can only cause unnecessary work.
func (f *follower) service(name string) *recordSet {
	f.builder.lookups.take()
	b := f.builder.service(name)
	for other := range f.builder.lookups.take() {
		if other == name || b == nil && f.builder.dir.Service(name) == nil {
			continue
		}
		if f.dependents[other] == nil {
			f.dependents[other] = map[string]bool{}
		}
		f.dependents[other][name] = true
	}
	return b
}

func compare(a, b record) int {
	if a < b {
		return -1
	}
	return 1
}

// replace stores a record set and appends the changed records to changes.
func (f *follower) replace(changes []change, k kind, name string, next *recordSet) []change {
	key := string(k) + name
	old := f.table.get(key)
	if old == nil && next == nil {
		return changes
	}
	f.table.set(key, next)
	if old == nil {
		old = &recordSet{}
	}
	if next == nil {
		next = &recordSet{}
	}
	note := func(k kind, added bool, r record) {
		changes = append(changes, change{k, added, r})
		if added {
			f.records++
		} else {
			f.records--
		}
	}
	removed, added := difference(old.records, next.records)
	for _, r := range removed {
		note(k, false, r)
	}
	for _, r := range added {
		note(k, true, r)
	}
	removed, added = difference(old.targets, next.targets)
	for _, r := range added {
		if f.refer(r, 1) == 1 {
			note(kindAddr, true, r)
		}
	}
	for _, r := range removed {
		if f.refer(r, -1) == 0 {
			note(kindAddr, false, r)
		}
	}
	return changes
}

// refer changes the number of references to a target by the given number, and returns it.
// Targets without references are removed.
func (f *follower) refer(r record, by int) int {
	key := string(kindAddr) + string(r)
	refs := by
	if b := f.table.get(key); b != nil {
		refs += b.refs
	}
	if refs == 0 {
		f.table.set(key, nil)
	} else {
		f.table.set(key, &recordSet{records: []record{r}, refs: refs})
	}
	return refs
}

func (f *follower) version() *version {
	return &version{
		soa: f.builder.soa(), serial: f.builder.dir.Index(), names: f.builder.names,
		blocks: f.table.snapshot(), records: f.records, journal: f.journal, rights: f.rights,
	}
}

// publish makes a version available to transfers, and notifies secondaries if records have
// changed.
func (s *Server) publish(v *version, changed bool) {
	if v.soa == nil { // cannot happen with valid options
		s.deps.Logger.Error("bug: the zone has no SOA record, so secondaries cannot transfer it; please report this")
		return
	}
	if v.serial == 0 { // the catalog has never had any content
		return
	}
	s.mu.Lock()
	if v.rights != s.rights {
		s.mu.Unlock()
		return // a new version with the current rights will follow
	}
	s.version = v
	close(s.newVersion)
	s.newVersion = make(chan struct{})
	var tell []*secondary
	if changed {
		tell = s.secondaries
	}
	s.mu.Unlock()
	for _, t := range tell {
		t.trigger()
	}
	s.deps.Logger.Debug("zone", zap.Uint64("serial", v.serial), zap.Int("records", v.records))
}

// current returns a version with all changes that the views had when it was called. After the
// given time it returns the latest version, or nil.
func (s *Server) current(ctx context.Context, wait time.Duration) *version {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	want := s.deps.Index()
	for {
		s.mu.Lock()
		v, fresh, none := s.version, s.newVersion, s.rights.err != nil
		s.mu.Unlock()
		if none || v != nil && v.serial >= want {
			return v
		}
		select {
		case <-fresh:
		case <-ctx.Done():
			return v
		}
	}
}
