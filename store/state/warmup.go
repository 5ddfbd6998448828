package state

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// This file keeps serviceRow.HealthySince. The state reads no clock, so the leader sends its time with each log entry
// that can make an instance healthy, while any traffic policy has a Warmup.

// warmupUse caches whether any traffic policy has a Warmup, at one index of the policies.
type warmupUse struct {
	index uint64
	used  bool
}

// UsesWarmup reports whether any traffic policy has a Warmup.
func (s *State) UsesWarmup() bool {
	db := s.db.Load()
	tx := db.Txn(false)
	row, ok := first[*indexRow](tx, tableIndexes, primary, joinKey(keyKind+configentry.KindTrafficPolicy))
	if !ok {
		return false
	}
	if known := db.warmup.Load(); known != nil && known.index == row.Index {
		return known.used
	}
	use := &warmupUse{index: row.Index}
	for e := range withPrefix[*configentry.Entry](tx, tableConfig, primary, joinKey(configentry.KindTrafficPolicy)) {
		warmup := e.Body.TrafficPolicy.Warmup
		use.used = use.used || warmup != nil && *warmup > 0
	}
	db.warmup.Store(use)
	return use.used
}

// stamping holds what the current log entry needs to stamp instances.
type stamping struct {
	now        int64           // 0 if the entry has no time
	wasHealthy map[string]bool // of the instances with a Warmup that the entry has touched, by serviceKey
}

// SetTime gives the current log entry the leader's time, in Unix milliseconds.
func (t *Txn) SetTime(now int64) { t.stamping = stamping{now, map[string]bool{}} }

// warmsUp reports whether the policy of an instance has a Warmup. A sidecar has the policy of its destination.
func (t *Txn) warmsUp(row *serviceRow) bool {
	p := configentry.PolicyOf(configSet{ConfigWriter{t}}.Get, cmp.Or(row.Service.MeshService(), row.Service.Name))
	return p != nil && p.Warmup > 0
}

func (t *Txn) healthy(row *serviceRow) bool {
	return catalog.Worst(checksOf(t.reader(tableChecks), row)) != catalog.Critical
}

// beforeCheckChange notes the health of the instances that c applies to. c may be nil.
func (t *Txn) beforeCheckChange(c *catalog.Check) {
	if t.stamping.now == 0 || c == nil {
		return
	}
	prefix := nodeKey(c.Node)
	if c.ServiceID != "" {
		prefix = serviceKey(c.Node, c.ServiceID)
	}
	for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, prefix) {
		if _, noted := t.stamping.wasHealthy[row.key()]; !noted && t.warmsUp(row) {
			t.stamping.wasHealthy[row.key()] = t.healthy(row)
		}
	}
}

// beforeRowChange passes the stamp of old, which may be nil, on to row. If row is new to its service, it counts as not
// having been healthy.
func (t *Txn) beforeRowChange(old, row *serviceRow) {
	switch {
	case old != nil && catalog.EqualFold(old.Service.Name, row.Service.Name) &&
		catalog.EqualFold(old.Service.MeshService(), row.Service.MeshService()):
		row.HealthySince = old.HealthySince
	case t.stamping.now != 0:
		t.stamping.wasHealthy[row.key()] = false
	}
}

// stampHealthy stamps the instances that the current log entry has made healthy.
func (t *Txn) stampHealthy() {
	for key, was := range t.stamping.wasHealthy {
		if row, ok := get[*serviceRow](t, tableServices, key); ok && !was && t.warmsUp(row) && t.healthy(row) {
			t.setStamp(row, t.stamping.now)
		}
	}
	t.stamping = stamping{}
}

// dropStamps removes the stamps of the instances that have no Warmup any more, after the named policy has changed. A
// state without policies is then equal to what release 0.2.0 reads from it.
func (t *Txn) dropStamps(policy string) {
	var rows []*serviceRow
	if policy == catalog.AllServices {
		rows = slices.Collect(withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, ""))
	} else {
		named, _ := get[*nameRow](t, tableNames, nameKey(policy))
		rows = slices.Collect(named.all())
		rows = slices.AppendSeq(rows, matching[*serviceRow](t.reader(tableServices), tableServices, byConnect, nameKey(policy)))
	}
	for _, row := range rows {
		if row.HealthySince != 0 && !t.warmsUp(row) {
			t.setStamp(row, 0)
		}
	}
}

// setStamp replaces a row. The service keeps its record and its ModifyIndex.
func (t *Txn) setStamp(old *serviceRow, since int64) {
	row := &serviceRow{Node: old.Node, Service: old.Service, HealthySince: since}
	t.put(tableServices, row.key(), row)
	was, _ := get[*nameRow](t, tableNames, nameKey(row.Service.Name))
	named := *was
	named.rows = named.rows.insert(row)
	t.put(tableNames, nameKey(named.Name), &named)
	t.instanceChanged(row, false)
}
