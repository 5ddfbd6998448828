package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	prepared "consul.internal/model/query"
)

// This file records the lasting history. The history is not a table and is not in the checksum, because a server that has run
// release 0.3.0 in between lacks a part of it. For the same reason, no command may read it.

// Journal returns the lasting history, which the caller must not modify.
func (s *State) Journal() *history.Journal { return s.db.Load().journal.Load() }

// Journal is like State.Journal.
func (s *Snapshot) Journal() *history.Journal { return s.journal }

// SetRevisions sets the lasting history to the result of Journal.All.
func (r *Restore) SetRevisions(all []*history.Revision) error {
	for _, revision := range all {
		if !revision.Valid() {
			return errors.New("the snapshot has an invalid change in its history: it is damaged, use another one")
		}
		r.db.journal.Load().Load(revision)
	}
	r.db.journal.Load().Loaded()
	return nil
}

// revisionLog collects the revisions of a transaction.
type revisionLog struct {
	stamp *history.Stamp // of the current log entry, or nil
	rows  []formerRow    // what the current log entry has overwritten
	made  []*history.Revision
	kept  map[rowID]bool // the rows that have a revision in made
}

type rowID struct{ table, key string }

func (a rowID) compare(b rowID) int {
	return cmp.Or(cmp.Compare(a.table, b.table), cmp.Compare(a.key, b.key))
}

type formerRow struct {
	rowID
	record any // nil if the row did not exist
}

// SetStamp puts the changes of the current log entry into the lasting history, unless stamp is nil.
func (t *Txn) SetStamp(stamp *history.Stamp) { t.revisions.stamp = stamp }

// noteRow records the current version of a row that is about to be written.
func (t *records) noteRow(table, key string) {
	if t.tracksCatalog && (table == tableNodes || table == tableServices || table == tableChecks) {
		record, _ := get[any](t, table, key)
		t.catalogRows = append(t.catalogRows, formerRow{rowID{table, key}, record})
	}
	if t.revisions.stamp == nil {
		return
	}
	switch table {
	case tableConfig, tableQueries, tableDrains, tablePolicies, tableRoles, tableTokens, tableZones, tableTSIG:
		record, _ := get[any](t, table, key)
		t.revisions.rows = append(t.revisions.rows, formerRow{rowID{table, key}, record})
	}
}

// revise creates the revisions for the current log entry. If a row was written several times, the first write recorded its former version.
func (t *Txn) revise() {
	stamp, rows := t.revisions.stamp, t.revisions.rows
	t.revisions.stamp, t.revisions.rows = nil, nil
	slices.SortStableFunc(rows, func(a, b formerRow) int { return a.compare(b.rowID) })
	rows = slices.CompactFunc(rows, func(a, b formerRow) bool { return a.rowID == b.rowID })
	for _, row := range rows {
		after, _ := get[any](t, row.table, row.key)
		r := revisionOf(row.record, after)
		if r == nil {
			continue
		}
		r.Number, r.Stamp = t.index, *stamp
		if r.Local && stamp.Author.Via == history.ViaReplication {
			r.Stamp.Author.Via = history.ViaServers
		}
		if r.Kind == history.Zone && after == nil {
			r.LostKeys = tsigNames(rows)
		}
		if t.revisions.kept == nil {
			t.revisions.kept = map[rowID]bool{}
		}
		t.revisions.made, t.revisions.kept[row.rowID] = append(t.revisions.made, r), true
	}
}

func tsigNames(rows []formerRow) (names []string) {
	for _, row := range rows {
		if k, ok := row.record.(*dnszone.TSIGKey); ok {
			names = append(names, k.Name)
		}
	}
	return names
}

func (t *Txn) commitRevisions() {
	if len(t.revisions.made) == 0 {
		return
	}
	next := *t.s.Journal()
	for _, r := range t.revisions.made {
		next.Add(r)
	}
	t.s.db.Load().journal.Store(&next)
}

// revisionOf describes the change of a row. It returns nil for a change that the history leaves out.
func revisionOf(before, after any) *history.Revision {
	c, _ := describe(before, after)
	r := &history.Revision{Kind: c.Kind, Verb: c.Verb, ID: c.ID, Name: c.Name}
	hidden := false // something has changed that the versions do not show
	switch record := cmp.Or(after, before).(type) {
	case nil:
		return nil
	case *dnszone.Zone:
		old, _ := before.(*dnszone.Zone)
		now, _ := after.(*dnszone.Zone)
		return reviseZone(r, old, now)
	case *dnszone.TSIGKey:
		r.Kind, r.Name = history.TSIGKey, dnszone.Display(record.Name)
	case *acl.Token:
		if record.AuthMethod != "" { // logins would push the other tokens out
			return nil
		}
		r.Name, r.Local = record.Author().Name, record.Local
	case *drainRow:
		r.Local = true
	case *prepared.Query:
		old, _ := before.(*prepared.Query)
		if old = cmp.Or(old, record); old.Session != "" && record.Session != "" { // it comes and goes with its session
			return nil
		}
		if old.Name != record.Name {
			r.FormerName = new(old.Name)
		}
		r.Local, hidden = true, old.Token != record.Token
	}
	r.Before.JSON, r.After.JSON = versionOf(before), versionOf(after)
	if r.Versioned() && bytes.Equal(r.Before.JSON, r.After.JSON) && !hidden {
		return nil
	}
	return r
}

// reviseZone completes r. It returns nil if only the serial or the records of a secondary zone have changed.
func reviseZone(r *history.Revision, old, now *dnszone.Zone) *history.Revision {
	r.Kind, r.Name = history.Zone, dnszone.Display(cmp.Or(now, old).Name)
	if cmp.Or(old, now).Settings.Type() != dnszone.Secondary {
		now.Changes(old, func(was, is *dnszone.Set) {
			if was != nil && !was.Same(is) {
				r.Before.Sets = append(r.Before.Sets, was)
			}
			if is != nil && !is.Same(was) {
				r.After.Sets = append(r.After.Sets, is)
			}
		})
	}
	switch {
	case old == nil || now == nil || !old.Settings.Same(now.Settings):
		r.Before.JSON, r.After.JSON = settingsOf(old), settingsOf(now)
		return r
	case !r.Versioned():
		return nil
	case r.Before.IsZero():
		r.Verb = history.Created
	case r.After.IsZero():
		r.Verb = history.Deleted
	}
	r.Kind = history.Record
	return r
}

func settingsOf(z *dnszone.Zone) []byte {
	if z == nil {
		return nil
	}
	text, _ := json.Marshal(z.Settings) // the settings have only strings and booleans
	return text
}

// versionOf returns the history.Version.JSON of a row other than a zone. It returns nil if the row is nil or is a secret.
func versionOf(record any) []byte {
	switch stored := record.(type) {
	case *configentry.Entry:
		if stored.Kind == configentry.KindInlineCertificate {
			return nil
		}
		record = &configentry.Entry{Kind: stored.Kind, Name: stored.Name, Body: inUTC(stored.Body), Meta: stored.Meta}
	case *prepared.Query:
		q := *stored
		if q.Token != "" {
			q.Token = history.HiddenToken
		}
		q.CreateIndex, q.ModifyIndex = 0, 0
		record = &q
	case *acl.Policy:
		p := *stored
		p.Hash, p.CreateIndex, p.ModifyIndex = nil, 0, 0
		record = &p
	case *acl.Role:
		r := *stored
		r.Hash, r.CreateIndex, r.ModifyIndex = nil, 0, 0
		record = &r
	case *drainRow:
		d := *stored.Drain
		d.Since, d.Until = d.Since.UTC(), d.Until.UTC() // servers may be in different time zones
		record = &d
	default:
		return nil
	}
	text, _ := json.Marshal(record) // what cannot be encoded has no version
	return text
}

// inUTC returns b with the times of its intentions in UTC, because servers may be in different time zones.
func inUTC(b configentry.Body) configentry.Body {
	if b.ServiceIntentions == nil {
		return b
	}
	utc := func(t *time.Time) *time.Time {
		if t == nil {
			return nil
		}
		return new(t.UTC())
	}
	body := *b.ServiceIntentions
	body.Sources = nil
	for _, stored := range b.ServiceIntentions.Sources {
		s := *stored
		s.LegacyCreateTime, s.LegacyUpdateTime = utc(s.LegacyCreateTime), utc(s.LegacyUpdateTime)
		body.Sources = append(body.Sources, &s)
	}
	return configentry.Body{ServiceIntentions: &body}
}

// Unchanged reports whether the object of r is unchanged since r. For a zone that r did not create, it compares only the
// settings and record sets that r touched, so that DNS updates of other names do not prevent an undo.
func (s *State) Unchanged(r *history.Revision) bool {
	var row rowID
	switch r.Kind {
	case history.Zone, history.Record:
		_, z := s.Zone(nil, r.Name+".")
		return zoneUnchanged(r, z)
	case history.Config:
		row = rowID{tableConfig, configKey(r.ID, r.Name)}
	case history.Query:
		row = rowID{tableQueries, queryKey(r.ID)}
	case history.Policy:
		row = rowID{tablePolicies, idKey(r.ID)}
	case history.Role:
		row = rowID{tableRoles, idKey(r.ID)}
	case history.Drain:
		if r.Verb == history.Deleted { // a drain that is started again has another ID
			return !slices.ContainsFunc(allDrains(s.read(nil)), func(d *catalog.Drain) bool { return d.Selection() == r.Name })
		}
		row = rowID{tableDrains, joinKey(r.ID)}
	default:
		return false
	}
	record, _ := first[any](s.read(nil), row.table, primary, row.key)
	return bytes.Equal(versionOf(record), r.After.JSON)
}

func zoneUnchanged(r *history.Revision, z *dnszone.Zone) bool {
	if r.Kind == history.Zone && !bytes.Equal(settingsOf(z), r.After.JSON) {
		return false
	}
	if z == nil {
		return r.Kind == history.Zone
	}
	want := map[dnszone.Key]*dnszone.Set{}
	for _, set := range r.After.Sets {
		want[set.Key()] = set
	}
	touched := slices.Concat(r.Before.Sets, r.After.Sets)
	if r.Kind == history.Zone && r.Verb == history.Created && z.Settings.Type() != dnszone.Secondary {
		touched = slices.AppendSeq(touched, z.All())
	}
	return !slices.ContainsFunc(touched, func(set *dnszone.Set) bool { return !z.Get(set.Key()).Same(want[set.Key()]) })
}
