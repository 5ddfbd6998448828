package view

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// keptNames goes on answering the names that a replaced cluster had and the new cluster lacks. That includes what is newer than a
// restored snapshot, and will return by itself: agents register their instances again, and a secondary datacenter replicates the
// DNS zones. The restoreWindow decides for how long.
//
// A kept entry has the former cluster's content in its value, which lookups get as stale. entry.actual holds the answer to its present
// subscription, if any. No event marks the end of the window, so restoreWindow.kept stays set, and the sweep goes on, until the name
// has returned, or the window has closed and a server has answered again for each subscribed entry.
//
// The receiver decides which entries to keep, and the mirror's sweeper calls askForReplication and sweep. The caller of each method
// except askForReplication holds mu.
type keptNames struct {
	mu           *sync.Mutex // the mirror's
	datacenter   string
	zonesPending func(context.Context) bool // MirrorDeps.ZonesPending
	log          *zap.Logger

	restore  *restoreWindow
	entries  *entryTable
	upstream *upstream
}

// awaitsTag reports whether a restored cluster has no instance with some tag of old, so that the tag's name would be NXDOMAIN.
func (k *keptNames) awaitsTag(old, actual *value) bool {
	if k.restore.restored.IsZero() || old.service == nil || actual.service == nil {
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
func (k *keptNames) awaitsReplication(e *entry, actual *value) bool {
	w := k.restore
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
func (k *keptNames) askForReplication(ctx context.Context) {
	k.mu.Lock()
	w := k.restore
	restored := w.restored
	due := w.kept && !restored.IsZero() && !w.isOpen() && time.Since(w.asked) >= replicationPause
	k.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	pending := k.zonesPending != nil && k.zonesPending(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if w.asked = time.Now(); !pending && w.restored.Equal(restored) {
		w.restored = time.Time{}
	}
}

var errKept = fault.Newf(fault.Unavailable, "the remote datacenter is a new cluster that lacks names of the former one; subscribe again")

// keep answers the lookups waiting on e with e's stale value from a former cluster.
func (k *keptNames) keep(e *entry) {
	if !k.restore.kept {
		k.restore.kept = true
		k.entries.sweepSoon()
		k.log.Warn(k.restore.warning(k.datacenter),
			zap.String("datacenter", k.datacenter), zap.Stringer("example", e.subject))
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

// sweep finds out whether any entry is still kept from a former cluster. The names may have been registered again, or their
// cluster may have returned. Once the window has closed, sweep resubscribes to the remaining entries.
func (k *keptNames) sweep(now time.Time) {
	if !k.restore.kept {
		return
	}
	k.restore.kept = false
	for _, e := range k.entries.bySubject {
		switch {
		case !k.restore.inherited(e):
		case now.Before(k.restore.until):
			if e.value.Load().kept {
				k.restore.kept = true
				return
			}
		case k.awaitsReplication(e, e.actual):
			k.restore.kept = true
		case e.subscribed.Load():
			k.restore.kept = true // keep sweeping until the server answers
			k.upstream.resubscribe(e)
		}
	}
}
