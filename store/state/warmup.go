package state

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// This file maintains serviceRow.HealthySince. The state reads no clock, so the time comes from the leader. While any traffic
// policy has a Warmup, the leader adds its time to each log entry that can make an instance healthy.

// warmupUse caches whether any traffic policy has a Warmup. It is valid while the traffic policies' change index equals index.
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
		use.used = use.used || (warmup != nil && *warmup > 0)
	}
	db.warmup.Store(use)
	return use.used
}

// warmupStamps holds what is needed to set HealthySince on the instances that the current log entry makes healthy.
type warmupStamps struct {
	now        int64           // the leader's time in Unix milliseconds; 0 if the log entry has none
	wasHealthy map[string]bool // previous health of the instances with a Warmup that the log entry touched, by serviceKey
}

// SetTime gives the current log entry the leader's time, in Unix milliseconds.
func (t *Txn) SetTime(now int64) { t.warmupStamps = warmupStamps{now, map[string]bool{}} }

// warmsUp reports whether an instance's traffic policy has a Warmup. A sidecar uses the policy of its destination service.
func (t *Txn) warmsUp(row *serviceRow) bool {
	p := configentry.PolicyOf(configSet{ConfigWriter{t}}.Get, cmp.Or(row.Service.MeshService(), row.Service.Name))
	return p != nil && p.Warmup > 0
}

func (t *Txn) healthy(row *serviceRow) bool {
	return catalog.Worst(checksOf(t.reader(tableChecks), row)) != catalog.Critical
}

// beforeCheckChange notes the health of the instances that c applies to. c may be nil.
func (t *Txn) beforeCheckChange(c *catalog.Check) {
	if t.warmupStamps.now == 0 || c == nil {
		return
	}
	prefix := nodeKey(c.Node)
	if c.ServiceID != "" {
		prefix = serviceKey(c.Node, c.ServiceID)
	}
	for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, prefix) {
		if _, noted := t.warmupStamps.wasHealthy[row.key()]; !noted && t.warmsUp(row) {
			t.warmupStamps.wasHealthy[row.key()] = t.healthy(row)
		}
	}
}

// beforeRowChange prepares warmup tracking before row replaces old, which may be nil. If the instance stays in the same service,
// row inherits HealthySince. A new or renamed instance is recorded as previously unhealthy.
func (t *Txn) beforeRowChange(old, row *serviceRow) {
	switch {
	case old != nil && catalog.EqualFold(old.Service.Name, row.Service.Name) &&
		catalog.EqualFold(old.Service.MeshService(), row.Service.MeshService()):
		row.HealthySince = old.HealthySince
	case t.warmupStamps.now != 0:
		t.warmupStamps.wasHealthy[row.key()] = false
	}
}

// inheritStamp makes the new instance with the given key continue the warmup of former.
func (t *Txn) inheritStamp(key string, former *serviceRow) {
	delete(t.warmupStamps.wasHealthy, key)
	if row, ok := get[*serviceRow](t, tableServices, key); ok && former.HealthySince != 0 {
		t.setStamp(row, former.HealthySince)
	}
}

// stampHealthy sets HealthySince on the instances that the current log entry has made healthy.
func (t *Txn) stampHealthy() {
	for key, was := range t.warmupStamps.wasHealthy {
		if row, ok := get[*serviceRow](t, tableServices, key); ok && !was && t.warmsUp(row) && t.healthy(row) {
			t.setStamp(row, t.warmupStamps.now)
		}
	}
	t.warmupStamps = warmupStamps{}
}

// dropStamps runs after the named traffic policy has changed. It clears HealthySince on the instances that no longer have a Warmup.
// Release 0.2.0 ignores that field, so clearing it lets both releases read the same state once no policy is left.
func (t *Txn) dropStamps(policy string) {
	var rows []*serviceRow
	if policy == catalog.AllServices {
		for row := range withPrefix[*serviceRow](t.reader(tableServices), tableServices, primary, "") {
			if row.HealthySince != 0 {
				rows = append(rows, row)
			}
		}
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

// setStamp sets an instance's HealthySince by replacing its row. The service record and its ModifyIndex do not change.
func (t *Txn) setStamp(old *serviceRow, since int64) {
	row := &serviceRow{Node: old.Node, Service: old.Service, HealthySince: since}
	t.put(tableServices, row.key(), row)
	was, _ := get[*nameRow](t, tableNames, nameKey(row.Service.Name))
	named := *was
	named.rows = named.rows.insert(row)
	t.put(tableNames, nameKey(named.Name), &named)
	t.instanceChanged(row, false)
}
