package trust

import (
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/condition"
)

// BootstrapWait describes servers that have no data and are waiting for the other enrolled servers before they bootstrap a cluster.
type BootstrapWait struct {
	Waiting, Missing []string // node names
}

// Awaited returns the servers that the named servers are waiting for, or nil if the site has no other servers.
func (l *Ledger) Awaited(site Site, waiting []string) *BootstrapWait {
	var missing []string
	for _, m := range l.ServersOf(site) {
		if !slices.ContainsFunc(waiting, func(name string) bool { return strings.EqualFold(name, m.Name) }) {
			missing = append(missing, m.Name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return &BootstrapWait{Waiting: slices.Sorted(slices.Values(waiting)), Missing: missing}
}

// Conditions lists the missing servers and explains how to proceed without them. The receiver may be nil.
func (a *BootstrapWait) Conditions() (l condition.List) {
	if a == nil {
		return nil
	}
	waiting, missing := strings.Join(a.Waiting, ", "), strings.Join(a.Missing, ", ")
	l.Add(condition.BootstrapWaits.With(missing, waiting, strconv.Itoa(len(a.Waiting)), "NAME").ForEach(a.Missing),
		"the running servers (%s) have no data, and wait for %s to bootstrap a cluster", waiting, missing)
	return l
}
