package state

import (
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

const (
	tableConfig = "config-entries"
	keyConfig   = "config-entries"  // any config entry
	keyKind     = "config-entries/" // any entry of one kind; the kind is appended
	byReferred  = "referred"
)

func configTable() table {
	return table{
		rowLevel: configLevel,
		record:   func() any { return new(configentry.Entry) },
		schema: &memdb.TableSchema{Name: tableConfig, Indexes: indexSchemas(
			newIndex(primary, true, func(e *configentry.Entry) (string, bool) { return configKey(e.Kind, e.Name), true }),
			&memdb.IndexSchema{Name: byReferred, AllowMissing: true, Indexer: referredIndexer{}},
		)},
	}
}

// referredIndexer lists an entry under each service that it routes, splits or redirects to.
type referredIndexer struct{}

func (referredIndexer) FromObject(o any) (bool, [][]byte, error) {
	var keys [][]byte
	if e, ok := o.(*configentry.Entry); ok {
		for _, service := range e.Refers() {
			keys = append(keys, []byte(joinKey(service)))
		}
	}
	return len(keys) > 0, keys, nil
}

func (referredIndexer) FromArgs(args ...any) ([]byte, error) {
	return indexer[string]{}.FromArgs(args...)
}

func (x referredIndexer) PrefixFromArgs(args ...any) ([]byte, error) { return x.FromArgs(args...) }

func configKey(kind, name string) string { return joinKey(kind) + nameKey(name) }

// ConfigEntries provides read access to the stored config entries.
type ConfigEntries struct{ s *State }

func (s *State) ConfigEntries() ConfigEntries { return ConfigEntries{s} }

// List returns the entries of the given kind, or of all kinds if kind is "", sorted by kind and name.
func (r ConfigEntries) List(ws memdb.WatchSet, kind string) (uint64, []*configentry.Entry) {
	tx := r.s.read(ws)
	if kind == "" {
		return indexAt(tx, ws, keyConfig, nil), slices.Collect(withPrefix[*configentry.Entry](tx, tableConfig, primary, ""))
	}
	return indexAt(tx, ws, keyKind+kind, nil), slices.Collect(withPrefix[*configentry.Entry](tx, tableConfig, primary, joinKey(kind)))
}

// Count returns the number of entries of all kinds.
func (r ConfigEntries) Count() int { return r.s.db.Load().counts.Load().configEntries }

// Get returns the entry with the given kind and name, or nil, and its index for blocking queries.
func (r ConfigEntries) Get(ws memdb.WatchSet, kind, name string) (uint64, *configentry.Entry) {
	tx := r.s.read(ws)
	if e, ok := firstWatched[*configentry.Entry](tx, ws, tableConfig, primary, configKey(kind, name)); ok {
		return e.ModifyIndex, e
	}
	return indexAt(tx, nil, keyKind+kind, nil), nil
}

// Set returns the current entries as a configentry.Set.
func (r ConfigEntries) Set() configentry.Set { return currentEntries{r} }

type currentEntries struct{ r ConfigEntries }

func (c currentEntries) Get(kind, name string) *configentry.Entry {
	_, e := c.r.Get(nil, kind, name)
	return e
}

func (c currentEntries) List(kind string) iter.Seq[*configentry.Entry] {
	_, all := c.r.List(nil, kind)
	return slices.Values(all)
}

func (c currentEntries) Referrers(service string) iter.Seq[*configentry.Entry] {
	return withPrefix[*configentry.Entry](c.r.s.read(nil), tableConfig, byReferred, joinKey(service))
}

// configLevel returns the capability level that a server needs to read the stored config entries. Release 0.2.0 cannot read traffic
// policies or entries with Active set. Release 0.3.0 would ignore a policy's Everywhere field, and cannot read client networks.
// Release 0.4.0 would ignore LastResortBelow.
func configLevel(tx *memdb.Txn) capability.Level {
	for e := range withPrefix[*configentry.Entry](tx, tableConfig, primary, joinKey(configentry.KindTrafficPolicy)) {
		if e.HasThreshold() {
			return capability.Threshold
		}
	}
	all, _ := first[*configentry.Entry](tx, tableConfig, primary, configKey(configentry.KindTrafficPolicy, catalog.AllServices))
	switch {
	case all.Everywhere(), networksEntry(tx) != nil:
		return capability.Continuity
	case hasPolicies(tx):
		return capability.Steering
	}
	return capability.First
}

// networksEntry returns the client-networks entry, or nil.
func networksEntry(tx *memdb.Txn) *configentry.Entry {
	e, _ := first[*configentry.Entry](tx, tableConfig, primary, configKey(configentry.KindClientNetworks, configentry.ClientNetworksName))
	return e
}

func hasPolicies(tx *memdb.Txn) bool {
	for _, kind := range configentry.RoutingKinds() {
		for e := range withPrefix[*configentry.Entry](tx, tableConfig, primary, joinKey(kind)) {
			if e.Active {
				return true
			}
		}
	}
	_, some := first[any](tx, tableConfig, primary+"_prefix", joinKey(configentry.KindTrafficPolicy))
	return some
}

// ConfigWriter changes config entries in a transaction.
type ConfigWriter struct{ *Txn }

// Put creates or replaces an already validated entry. If cas is non-nil, *cas must equal the stored ModifyIndex (0 for a new
// entry), or Put returns false. If copied is true, the entry is not checked against related entries, which may not have been
// replicated yet.
func (t ConfigWriter) Put(in *configentry.Entry, cas *uint64, copied bool) (bool, error) {
	e := *in
	key := configKey(e.Kind, e.Name)
	old, exists := get[*configentry.Entry](t, tableConfig, key)
	var current uint64 // 0 if the entry does not exist
	if exists {
		current = old.ModifyIndex
	}
	if cas != nil && *cas != current {
		return false, nil
	}
	e.CreateIndex, e.ModifyIndex = t.index, t.index
	if exists {
		if e.Same(old) {
			return true, nil
		}
		e.CreateIndex = old.CreateIndex
	} else {
		t.counts.configEntries++
	}
	t.put(tableConfig, key, &e)
	if e.Active || old.IsActive() {
		t.routingChanged(e.Kind, e.Name)
	}
	return true, t.changed(e.Kind, e.Name, copied)
}

// Delete deletes an entry, if it exists. If cas is non-nil and differs from the entry's ModifyIndex,
// Delete keeps the entry and returns false.
func (t ConfigWriter) Delete(kind, name string, cas *uint64, copied bool) (bool, error) {
	key := configKey(kind, name)
	old, exists := get[*configentry.Entry](t, tableConfig, key)
	if !exists {
		return true, nil
	}
	if cas != nil && old.ModifyIndex != *cas {
		return false, nil
	}
	t.remove(tableConfig, key, old)
	t.counts.configEntries--
	if old.Active {
		t.routingChanged(kind, name)
	}
	return true, t.changed(kind, name, copied)
}

func (t ConfigWriter) changed(kind, name string, copied bool) error {
	t.raise(keyConfig)
	t.raise(keyKind + kind)
	if kind == configentry.KindTrafficPolicy {
		t.dropStamps(name)
	}
	t.entryChanged(kind, name)
	if copied {
		return nil
	}
	if err := configentry.Check(configSet{t}, kind, name); err != nil {
		return fault.With(fault.Invalid, err)
	}
	return nil
}

// Set returns the entries as the transaction has left them so far.
func (t ConfigWriter) Set() configentry.Set { return configSet{t} }

// configSet reads the entries within a transaction. It implements configentry.IndexedSet.
type configSet struct{ t ConfigWriter }

func (s configSet) Get(kind, name string) *configentry.Entry {
	e, _ := get[*configentry.Entry](s.t, tableConfig, configKey(kind, name))
	return e
}

func (s configSet) List(kind string) iter.Seq[*configentry.Entry] {
	return withPrefix[*configentry.Entry](s.t.reader(tableConfig), tableConfig, primary, joinKey(kind))
}

func (s configSet) Referrers(service string) iter.Seq[*configentry.Entry] {
	return withPrefix[*configentry.Entry](s.t.reader(tableConfig), tableConfig, byReferred, joinKey(service))
}
