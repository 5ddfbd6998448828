package view

import (
	"context"
	"reflect"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// This file keeps what is newer than the snapshot of a restored cluster, and will return there by itself. Agents register their
// instances again, and a secondary datacenter replicates the DNS zones.

// awaitsTag reports whether a restored cluster has no instance with some tag of old, so that the tag's name would be NXDOMAIN.
// The caller holds m.mu.
func (m *Mirror) awaitsTag(old, actual *value) bool {
	if m.restore.restored.IsZero() || old.service == nil || actual.service == nil {
		return false
	}
	present := map[string]bool{}
	for _, i := range actual.service.Instances {
		for _, tag := range i.Service.Tags {
			present[tag] = true
		}
	}
	return slices.ContainsFunc(old.service.Instances, func(i *catalog.Instance) bool {
		return slices.ContainsFunc(i.Service.Tags, func(tag string) bool { return !present[tag] })
	})
}

// awaitsReplication reports whether e is a former cluster's DNS zone or list of zones, and the restored cluster has less than that.
// The caller holds m.mu.
func (m *Mirror) awaitsReplication(e *entry, actual *value) bool {
	w := &m.restore
	if actual == nil || !e.subject.Kind.isZone() || !w.inherited(e) || time.Since(w.restored) >= restoreWait {
		return false
	}
	kept := e.value.Load().document
	if kept.Zone == nil {
		return slices.ContainsFunc(slices.Concat(kept.Zones.Zones, kept.Zones.Forwarded), func(z dnszone.ListEntry) bool {
			closest, _ := listOf(actual.document).Closest(z.Name)
			return !reflect.DeepEqual(closest, z)
		})
	}
	return zoneOf(actual.document) == nil || dnszone.Later(kept.Zone.Serial, actual.document.Zone.Serial)
}

// replicationPause is the time between two questions of askForReplication.
const replicationPause = 3 * time.Second

// askForReplication ends the wait for DNS zones when the leader has replicated them. The zones themselves cannot show that, because
// the primary may have deleted some of them meanwhile.
func (m *Mirror) askForReplication() {
	m.mu.Lock()
	w := &m.restore
	restored := w.restored
	due := w.kept && !restored.IsZero() && !w.isOpen() && time.Since(w.asked) >= replicationPause
	m.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(m.life, time.Second)
	defer cancel()
	pending := m.deps.ZonesPending != nil && m.deps.ZonesPending(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.asked = time.Now(); !pending && w.restored.Equal(restored) {
		w.restored = time.Time{}
	}
}

var errKept = fault.Newf(fault.Unavailable, "the remote datacenter is a new cluster that lacks names of the former one; subscribe again")

// keep answers the lookups waiting on e with e's stale value from a former cluster. The caller holds m.mu.
func (m *Mirror) keep(e *entry) {
	if !m.restore.kept {
		m.restore.kept = true
		m.sweepSoon()
		m.deps.Logger.Warn(m.restore.warning(m.cfg.Datacenter),
			zap.String("datacenter", m.cfg.Datacenter), zap.Stringer("example", e.subject))
	}
	same := *e.value.Load() // copy, because waiters detect an answer by a change of pointer
	same.kept = true
	e.value.Store(&same)
	e.wake()
	for sub := range e.relayed {
		if sub.unconfirmed {
			// The server will never confirm sub's stale value, and one unconfirmed subscription keeps the session's heartbeats from
			// confirming any name. Make the subscriber reconnect.
			sub.session.failed = errKept
			sub.session.wake()
		}
	}
}

// sweepKept finds out whether any entry is still kept from a former cluster. The names may have been registered again, or their
// cluster may have returned. Once the window has closed, sweepKept resubscribes to the remaining entries. The caller holds m.mu.
func (m *Mirror) sweepKept(now time.Time) {
	if !m.restore.kept {
		return
	}
	m.restore.kept = false
	for _, e := range m.entries {
		switch {
		case !m.restore.inherited(e):
		case now.Before(m.restore.until):
			if e.value.Load().kept {
				m.restore.kept = true
				return
			}
		case m.awaitsReplication(e, e.actual):
			m.restore.kept = true
		case e.subscribed.Load():
			m.restore.kept = true // keep sweeping until the server answers
			m.upstream.resubscribe(e)
		}
	}
}
