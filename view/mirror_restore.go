package view

import (
	"sync/atomic"
	"time"

	"consul.internal/internal/shell"
	"consul.internal/model/changefeed"
)

const (
	// restoreWait is how long a mirror keeps serving a lost cluster's names that are missing from its
	// replacement. It gives the operator time to restore a snapshot.
	restoreWait = time.Hour
	// resyncWait is how long a lost cluster's names are kept after a restore, while agents
	// re-register the services that are newer than the snapshot.
	resyncWait = 10 * time.Second
)

// restoreWindow decides how long a mirror keeps serving the names of a cluster that has been replaced. The window opens when an
// event comes from a new cluster. It closes:
//   - resyncWait after the new cluster restores a snapshot
//   - immediately when the operator accepts the new cluster without a restore
//   - otherwise after restoreWait
//
// The mirror's mu guards all fields except acceptedBy.
type restoreWindow struct {
	position Position  // has the cluster and the epoch of the latest event
	seen     time.Time // the latest time at which an event was current
	loaded   Position  // the latest position among the names that were loaded at the start
	until    time.Time // when to stop serving names inherited from a previous cluster
	restored time.Time // when the mirror saw the restore; zero without one, and once the zones are replicated
	asked    time.Time // when the mirror last asked about that replication
	kept     bool      // whether any entry from a previous cluster is being served

	acceptedBy atomic.Pointer[string] // ID of the cluster that last accepted the token
}

// isNews reports whether the event e, which was current at asOf, shows which cluster and epoch the servers have now. A relay also
// serves last known answers and outdated full copies. These may come from a former cluster, and must not open the window again.
func (w *restoreWindow) isNews(e Event, asOf time.Time) bool {
	if e.Position == (Position{}) {
		return false
	}
	return e.Heartbeat || w.seen.Sub(asOf) < LeaderSilence
}

// note records the cluster and epoch of an event's position t. changed reports whether either is new. replaced is like changed, but
// false for the first position that w sees.
func (w *restoreWindow) note(t Position) (changed, replaced bool) {
	if t.sameLife(w.position) {
		return false, false
	}
	replaced = w.position != Position{}
	w.position, w.until, w.restored = t, time.Now().Add(restoreWait), time.Time{}
	switch {
	case t.Epoch == changefeed.EpochAccepted:
		w.until = time.Now()
	case t.Epoch > 0:
		w.until, w.restored = time.Now().Add(resyncWait), time.Now()
	}
	return true, replaced
}

// isFormer reports whether the given cluster is known to have been replaced by a different cluster.
func (w *restoreWindow) isFormer(cluster string) bool {
	return w.position.Cluster != "" && cluster != w.position.Cluster
}

// isOpen reports whether the mirror is still waiting for the servers to restore a former cluster's data.
func (w *restoreWindow) isOpen() bool { return time.Now().Before(w.until) }

// warning returns the log message for names that are kept. Accepting a datacenter has no effect once it has restored a snapshot.
func (w *restoreWindow) warning(datacenter string) string {
	const kept = "the servers are a new cluster that lacks services or nodes of the former one; they are answered as stale for now. "
	if w.position.Epoch > 0 {
		return kept + "This ends by itself, when agents and replication have had time to add what is missing"
	}
	return kept + `Restore a snapshot (docs/guides/backup.md), or run "consul federation accept ` + shell.Args(datacenter) +
		`" if none will come`
}

// isRepeated reports whether the window is open only because the agent has restarted: the agent had already seen the restore, and is not
// keeping any names because of it.
func (w *restoreWindow) isRepeated() bool {
	return w.position.Epoch > 0 && w.position.sameLife(w.loaded) && !w.kept
}

// inherited reports whether e, which may be nil, holds content from a previous cluster.
func (w *restoreWindow) inherited(e *entry) bool {
	if e == nil {
		return false
	}
	v := e.value.Load()
	return v != nil && !v.absent() && w.isFormer(v.position.Cluster)
}

// lacks reports whether the new value v has lost the content of old: the name does not exist, or the service has no instances left.
// A remaining service resolver does not count as content, because even an empty new cluster replicates resolvers from the primary
// datacenter.
func (v *value) lacks(old *value) bool {
	if list := queriesOf(v.document); list != nil && old != nil {
		return list.WithMissing(queriesOf(old.document)) != list
	}
	if v.service == nil || old == nil || old.service == nil {
		return v.absent()
	}
	return len(v.service.Instances) == 0 && len(old.service.Instances) > 0
}

// mustKeep reports whether the mirror must keep serving the entry e even if the servers do not know its name. That is the case if e
// comes from a replaced cluster whose data the new cluster may still restore.
func (w *restoreWindow) mustKeep(e *entry) bool {
	return w.inherited(e) && w.isOpen()
}

// noteAccepted records that a cluster has accepted the token. Like awaitsToken it needs no lock, so the mirrors of other
// datacenters may call it.
func (w *restoreWindow) noteAccepted(cluster string) {
	if known := w.acceptedBy.Load(); cluster != "" && (known == nil || *known != cluster) {
		w.acceptedBy.Store(new(cluster))
	}
}

// awaitsToken reports whether sessionCluster differs from the cluster that last accepted the token. If so, a refusal does not mean
// that the token was revoked: the new cluster may not have the token yet.
func (w *restoreWindow) awaitsToken(sessionCluster string) bool {
	accepted := w.acceptedBy.Load()
	return accepted != nil && *accepted != sessionCluster
}

// Cluster returns the servers' raft cluster ID, or "" if no server has been reached yet.
func (m *Mirror) Cluster() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.restore.position.Cluster
}

// AwaitsRestore reports whether the servers may have replaced the given cluster without restoring its data yet. The result is also
// true until the current session has reported its cluster ID.
func (m *Mirror) AwaitsRestore(cluster string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cluster == "" {
		return false
	}
	if session := m.upstream.session.Load(); session == nil || session.beat.Load() == nil {
		return true
	}
	return cluster != m.restore.position.Cluster && m.restore.isOpen() && !m.restore.isRepeated()
}
