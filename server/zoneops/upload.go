package zoneops

import (
	"maps"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

const (
	// maxUploads limits the multi-part writes in progress. A further upload evicts the one that has been idle longest.
	maxUploads = 4
	// uploadPause is how long an upload waits for its next part.
	uploadPause = time.Minute
	// These limits let one upload delete all records of a maximum-size zone and write as many new ones.
	maxUploadChanges = 2*dnszone.MaxZoneRecords + 1000
	maxUploadBytes   = 2 * dnszone.MaxBytes
)

// uploads keeps the parts of large writes to DNS zones until their last part comes.
type uploads struct {
	mu    sync.Mutex
	byKey map[uploadKey]*upload
}

type uploadKey struct{ accessor, zone, id string }

type upload struct {
	changes      []dnszone.Change
	parts, bytes int
	last         time.Time
}

// take adds a request's changes to the multi-part upload that the request belongs to. If the request is the last or only part, take
// returns the changes of all parts.
func (l *uploads) take(accessor string, in *rpc.ZoneApplyRequest) ([]dnszone.Change, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.byKey
	maps.DeleteFunc(all, func(_ uploadKey, u *upload) bool { return time.Since(u.last) > uploadPause })
	if in.Upload == "" && in.Part == 0 && !in.More {
		return in.Changes, nil
	}
	key := uploadKey{accessor, in.Zone, in.Upload}
	u := all[key]
	delete(all, key)
	if in.Part == 0 {
		u = new(upload)
	}
	if u == nil || u.parts != in.Part {
		return nil, fault.Newf(fault.Conflict,
			"the leader lacks the earlier parts of this write to DNS zone %s, which has had no effect: send all parts again",
			dnszone.Display(in.Zone))
	}
	u.changes, u.parts, u.last = append(u.changes, in.Changes...), u.parts+1, time.Now()
	for i := range in.Changes {
		u.bytes += len(in.Changes[i].Verb) + in.Changes[i].Set.Size()
	}
	if len(u.changes) > maxUploadChanges || u.bytes > maxUploadBytes {
		return nil, fault.Newf(fault.Invalid, "DNS zone %s: the limit on records in one DNS zone is %d, and that on bytes in all is %d",
			dnszone.Display(in.Zone), dnszone.MaxZoneRecords, dnszone.MaxBytes)
	}
	if !in.More || in.DryRun {
		return u.changes, nil
	}
	if len(all) >= maxUploads {
		var oldest uploadKey
		for k, o := range all {
			if all[oldest] == nil || o.last.Before(all[oldest].last) {
				oldest = k
			}
		}
		delete(all, oldest)
	}
	all[key] = u
	return nil, nil
}
