package clustercopy

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"consul.internal/internal/shell"
	"consul.internal/internal/snapfile"
	"consul.internal/model/dnszone"
)

// zonesKind names the Kind whose entries are DNS zones. Each is restored in one write, because its records depend on each other.
const zonesKind = "dns-zones"

// ZonePart decodes a record of snapfile.TableZones.
func ZonePart(rec snapfile.Record) (*dnszone.Patch, error) {
	p := new(dnszone.Patch)
	if err := rec.Decode(p); err != nil {
		return nil, err
	}
	if !p.Valid() || slices.ContainsFunc(p.Sets, func(s *dnszone.Set) bool { return len(s.Data) == 0 }) {
		return nil, fmt.Errorf("DNS zone %.100q is malformed in the snapshot: use another one", p.Head.Name)
	}
	return p, nil
}

func (a *Archive) addZonePart(rec snapfile.Record) error {
	p, err := ZonePart(rec)
	if err == nil {
		a.zones[p.Head.Name] = append(a.zones[p.Head.Name], p)
	}
	return err
}

// zone returns a DNS zone of the archive, or nil.
func (a *Archive) zone(name string) (z *dnszone.Zone, err error) {
	if parts := a.zones[name]; parts != nil {
		z, err = z.Apply(dnszone.Join(parts))
	}
	return z, err
}

func zoneEntry(z *dnszone.Zone) *entry {
	if z == nil {
		return nil
	}
	return &entry{key: z.Name, name: dnszone.Display(z.Name), index: z.ModifyIndex, mark: z.Mark()}
}

func (r *Restore) compareZones(_ context.Context, k Kind) (*Plan, error) {
	p := &Plan{Kind: k, Total: len(r.Saved.zones)}
	all := maps.Clone(r.Saved.zones)
	maps.Copy(all, r.Present.zones)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		saved, err := r.Saved.zone(name)
		if err != nil {
			return nil, err
		}
		present, err := r.Present.zone(name)
		if err != nil {
			return nil, err
		}
		c := &Change{Name: dnszone.Display(name), from: zoneEntry(saved), to: zoneEntry(present)}
		if saved == nil {
			c.Action, c.Detail = Extra, fmt.Sprintf("records: %d", present.Records())
		} else {
			c.Action, c.Detail = planZone(&c.from.batch, saved, present, r.Prune)
		}
		if c.Action != "" {
			p.Changes = append(p.Changes, c)
		}
	}
	return p, nil
}

// planZone fills b with the changes that turn the present zone back into the saved one. present is nil if the zone no longer
// exists. The returned action is "" if the zones are equal.
func planZone(b *dnszone.Batch, saved, present *dnszone.Zone, prune bool) (Action, string) {
	if present != nil && (saved.Settings.Type() != dnszone.Writable || present.Settings.Type() != dnszone.Writable) {
		return planSettings(b, saved, present)
	}
	var back, newer int
	saved.Changes(present, func(now, then *dnszone.Set) {
		switch {
		case then == nil:
			if newer++; prune {
				b.Changes = append(b.Changes, dnszone.StepBetween(now, nil))
			}
		case then.Same(now), then.Generated && (now == nil || now.Generated):
		case then.Generated: // delete the set; the servers generate it again
			back, b.Changes = back+1, append(b.Changes, dnszone.StepBetween(now, nil))
		default:
			step := dnszone.StepBetween(now, then)
			step.Data = saved.Texts(then) // with the serial of an SOA record
			back, b.Changes = back+1, append(b.Changes, step)
		}
	})
	var restored, others, settings string
	if back > 0 {
		restored = fmt.Sprintf("record sets to bring back: %d", back)
	}
	if newer > 0 && prune {
		others = fmt.Sprintf("newer record sets to delete: %d", newer)
	} else if newer > 0 {
		others = fmt.Sprintf("newer record sets that stay without -prune: %d", newer)
	}
	switch {
	case present == nil:
		b.Settings = &saved.Settings
		return Create, restored
	case !saved.Settings.Same(present.Settings):
		b.Settings, settings = &saved.Settings, "its settings"
	case len(b.Changes) == 0 && newer > 0:
		return Skip, others
	case len(b.Changes) == 0:
		return "", ""
	}
	return Update, sentences(settings, restored, others)
}

// planSettings plans the restore of an existing zone that is or was a forwarded or secondary zone. It restores only the settings,
// because the records come from other name servers.
//
// A change of zone type is blocked, because the zone would have to be deleted and recreated. Between the two writes its queries
// would go to the recursors, and the deletion would also remove its TSIG keys.
func planSettings(b *dnszone.Batch, saved, present *dnszone.Zone) (Action, string) {
	switch was, is := saved.Settings.Type(), present.Settings.Type(); {
	case was != is:
		return Blocked, fmt.Sprintf(`it was a %s zone, and is a %s one: to bring it back, run "consul dns zone delete %s" and restore again`,
			was, is, shell.Args(dnszone.Display(saved.Name)))
	case saved.Settings.Same(present.Settings):
		return "", ""
	}
	b.Settings = &saved.Settings
	return Update, "its settings"
}

func zonePath(e *entry) string { return "/v1/dns/zones/" + url.PathEscape(e.name) }

func restoreZone(ctx context.Context, to *Cluster, e, old *entry) error {
	// Advance the serial by a large step: secondary name servers may have newer versions of the zone than the cluster knows of.
	serial := strconv.FormatUint(uint64(e.mark.Jumped(time.Now())), 10)
	for _, part := range e.batch.Divide(casIndex(old), false) {
		part.Query.Set("restore", "true")
		part.Query.Set("serial", serial)
		if err := to.write(ctx, http.MethodPut, zonePath(e)+"/records?"+part.Query.Encode(), part.Batch); err != nil {
			return err
		}
	}
	return nil
}

func pruneZone(ctx context.Context, to *Cluster, e *entry) error {
	return to.write(ctx, http.MethodDelete, fmt.Sprintf("%s?cas=%d", zonePath(e), e.index), nil)
}
