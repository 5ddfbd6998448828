package state

import (
	"github.com/hashicorp/go-memdb"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// Steering returns a service's traffic policy, which may be nil, and the drains that affect the service. Some drains may have
// expired. index is the raft index of the last change to any traffic policy or drain.
func (s *State) Steering(ws memdb.WatchSet, service string) (index uint64, _ *catalog.Policy, drains []*catalog.Drain) {
	tx := s.read(ws)
	index = max(indexAt(tx, ws, keyDrains, nil), indexAt(tx, ws, keyKind+configentry.KindTrafficPolicy, nil))
	for _, d := range allDrains(tx) {
		if d.Affects(service) {
			drains = append(drains, d)
		}
	}
	return index, configentry.PolicyOf(ruleReader{read: func(string) *memdb.Txn { return tx }}.entry, service), drains
}
