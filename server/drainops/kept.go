package drainops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"consul.internal/acl"
	"consul.internal/internal/deadline"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
)

// answerReserve is the time that a server keeps for sending its answer, when it searches for names on behalf of another datacenter.
const answerReserve = 500 * time.Millisecond

// FindKept returns the names that still give out the instances of a remote drain in this datacenter, which has its own prepared queries,
// records and instances. Only the leader searches. Call it when the server's views have the change.
func (s *Ops) FindKept(ctx context.Context, c *arrival.Change) arrival.Findings {
	if c.IsMaintenance() || c.Datacenter == s.Config.Datacenter || !s.Store.IsLeader() {
		return arrival.Findings{}
	}
	end, _, _ := deadline.Of(ctx)
	return s.findKept(ctx, c, time.Until(end)-answerReserve)
}

func (s *Ops) findKept(ctx context.Context, c *arrival.Change, limit time.Duration) arrival.Findings {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := &authz.Filter{Principal: acl.Unguarded()} // keptNotes applies the caller's rights
	kept, err := answers.New(s.Backend, all, s.Store.State()).Keeping(ctx, c)
	return arrival.Findings{Kept: kept, Partial: err != nil}
}

// note keeps the findings of a datacenter. The servers are asked first, so the client agents get the services that they have added.
func (w *wait) note(datacenter string, f arrival.Findings) {
	if w.findings == nil {
		w.findings = map[string]arrival.Findings{}
	}
	all := w.findings[datacenter]
	all.Merge(f)
	w.findings[datacenter], w.change = all, w.change.With(all.Leading)
}

func (ws *waits) findingsOf(w *wait) map[string]arrival.Findings {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return maps.Clone(w.findings)
}

// keptNotes returns the notes for the names that keep a drained instance only in other datacenters, or only at agents with only_passing.
// It omits those that r already reports.
func (s *Ops) keptNotes(ctx context.Context, v *authz.Filter, w *wait, r *arrival.Report, nowhere []string) (notes []string) {
	byDatacenter := s.waits.findingsOf(w)
	for _, dc := range slices.Sorted(maps.Keys(byDatacenter)) {
		f, who := byDatacenter[dc], v.Principal
		if dc != s.Config.Datacenter {
			who, _ = v.InRemote(dc) // nil for a token that is unknown there
		} else if f.OnlyPassing {
			own := s.findKept(ctx, &w.begun, previewTimeout)
			own.Kept = slices.DeleteFunc(own.Kept, func(k arrival.Kept) bool { return !k.OnlyPassing }) // strandedNotes has the others
			f.Merge(own)
		}
		for _, k := range f.Kept {
			note := arrival.StrandedNote(cmp.Or(k.Name, "a prepared query for "+k.Service))
			isNowhere := slices.ContainsFunc(nowhere, func(service string) bool { return catalog.EqualFold(service, k.Service) })
			switch {
			case isNowhere, slices.Contains(r.Notes, note), k.OnlyPassing && !f.OnlyPassing, catalog.EqualFold(k.Service, catalog.ServiceConsul):
			case !v.QuotesService(k.Service), !mayRead(who, k), strings.ContainsFunc(note, unicode.IsControl):
				f.Partial = true
			case k.OnlyPassing:
				notes = append(notes, note+" in "+dc+", at agents with only_passing")
			default:
				notes = append(notes, note+" in "+dc)
			}
		}
		if f.Partial {
			notes = append(notes, "further names may have only drained instances in "+dc)
		}
	}
	return notes
}

// mayRead reports whether who, which may be nil, may see a name.
func mayRead(who *acl.Principal, k arrival.Kept) bool {
	allowed := func(r acl.Resource, name string) bool { return name == "" || who.Allowed(r, name, acl.Read) }
	return who != nil && allowed(acl.Service, k.Asked) && allowed(acl.Query, k.Query) && allowed(acl.DNSZone, k.Zone)
}
