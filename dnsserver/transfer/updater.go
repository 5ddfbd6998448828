package transfer

import (
	"context"
	"slices"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// version is the zone at one serial. It is immutable.
type version struct {
	soa     *dns.SOA
	serial  uint64 // catalog index; the SOA serial is its low 32 bits
	names   names
	blocks  *snapshot
	records int // number of records, not counting copies under alternative names
	journal journal
	rights  *rights
}

// inbox holds the batches that the updater has yet to apply.
type inbox struct {
	batches []changefeed.Batch
	changes int
	rebuild bool // rebuild from a full snapshot instead of applying batches
}

// Apply queues a batch of catalog changes without blocking. Batches must be passed in order.
func (s *Server) Apply(b changefeed.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteZones(b)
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
	notify.Signal(s.wake)
}

// updater keeps the records up to date, in one goroutine.
type updater struct {
	s       *Server
	builder *builder
	table   *table
	dirty   map[view.Subject]bool
	// dependents maps a service name to the other services whose records depend on it.
	dependents map[string]map[string]bool
	records    int
	journal    journal
	rights     *rights
	free       freeNames
	// excessLogged is set once warnOfExcess has logged a name.
	excessLogged bool
}

// update applies queued changes and publishes new zone versions until ctx is done.
func (s *Server) update(ctx context.Context, opt authdns.Options) {
	if s.deps.Ready(ctx) != nil {
		return // ctx is done
	}
	f := &updater{s: s}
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

// rebuild regenerates all records from a full snapshot. It clears the journal, because earlier
// versions may have been built under different rules.
func (f *updater) rebuild(opt authdns.Options, visible *rights) {
	f.builder, f.table, f.records, f.rights = newBuilder(opt, visible), newTable(), 0, visible
	f.dirty, f.dependents = map[view.Subject]bool{}, map[string]map[string]bool{}
	f.free = freeNames{warned: f.free.warned}
	f.builder.dir.OnChange(func(sub view.Subject) { f.dirty[sub] = true })
	index := f.s.deps.Index() // read before taking the snapshot; later changes arrive in the inbox
	f.builder.dir.Apply(changefeed.Batch{Index: index, Reset: true, Changes: f.s.deps.Snapshot()})
	f.dirty[view.Subject{Kind: view.KindService, Name: catalog.ServiceConsul}] = true // force the apex records to be built
	f.refresh()
	f.journal = journal{oldest: index + 1}
}

// apply applies a batch and reports whether any record changed.
func (f *updater) apply(b changefeed.Batch) bool {
	if b.Index <= f.builder.dir.Index() {
		return false // already included in the snapshot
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
func (f *updater) refresh() (changes []change) {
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
	changes = f.refreshFree(changes)
	slices.SortFunc(changes, func(a, b change) int { // a target may have been removed and added again
		if a.rec != b.rec {
			return compare(a.rec, b.rec)
		}
		return 0
	})
	return changes
}

// service builds a service's records and tracks the other services that they depend on.
// Dependencies are never removed; at worst, an obsolete one causes a needless rebuild.
func (f *updater) service(name string) *recordSet {
	f.builder.lookups.take()
	b := f.builder.service(name)
	for other := range f.builder.lookups.take() {
		if other == name || (b == nil && f.builder.dir.Service(name) == nil) {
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
func (f *updater) replace(changes []change, k kind, name string, next *recordSet) []change {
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
	f.warnOfExcess(next.records)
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

// refer adjusts a target's reference count and returns the new count. The target is removed
// when the count reaches zero.
func (f *updater) refer(r record, by int) int {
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

func (f *updater) version() *version {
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

// current waits for a zone version that is at least as new as the DNS views were at the time of
// the call. On timeout it returns the latest version, which may be nil.
func (s *Server) current(ctx context.Context, wait time.Duration) *version {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	want := s.deps.Index()
	for {
		s.mu.Lock()
		v, fresh, none := s.version, s.newVersion, s.rights.err != nil
		s.mu.Unlock()
		if none || (v != nil && v.serial >= want) {
			return v
		}
		select {
		case <-fresh:
		case <-ctx.Done():
			return v
		}
	}
}
