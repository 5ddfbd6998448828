package historyops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store"
)

const (
	// maxAttempts limits how often one request plans its undo. Planning is repeated after a concurrent write or a rejected record set.
	maxAttempts = 20
	maxSkipped  = 1000 // record sets that a reply lists as skipped
)

// undoRecords serves rpc.RevisionUndoRecords. It combines the selected changes into one revision, and undoes that like any other.
func (s *Ops) undoRecords(ctx context.Context, in *rpc.UndoRecordsRequest) (*rpc.UndoRecordsReply, error) {
	selection := history.Selection{Author: in.Author, Since: time.UnixMilli(in.Since).UTC(), Until: in.Until}
	if in.Within > 0 {
		selection.Since = time.Now().Add(-in.Within).Truncate(time.Millisecond).UTC()
	}
	refused := map[dnszone.Key]string{}
	for range maxAttempts {
		out, err := s.attemptUndo(ctx, in, selection, refused)
		if set, ok := errors.AsType[*dnszone.SetError](err); ok && refused[set.Key] == "" {
			refused[set.Key] = set.Reason
		} else if !errors.Is(err, store.ErrChangedSince) {
			return out, err
		}
	}
	return nil, fault.Newf(fault.Conflict, "nothing was undone, because the records of DNS zone %s keep changing or conflict with newer "+
		"ones: stop the writer of those records, and repeat the undo", dnszone.Display(in.Zone))
}

// attemptUndo plans and performs the undo. refused holds the record sets that the zone rejected in earlier attempts, with the reasons.
func (s *Ops) attemptUndo(ctx context.Context, in *rpc.UndoRecordsRequest, selection history.Selection,
	refused map[dnszone.Key]string) (*rpc.UndoRecordsReply, error) {
	journal, v, err := s.read(ctx, rpc.ReadOptions{Target: in.Target, Consistency: rpc.Consistent}, new(rpc.ReadMeta))
	if err != nil {
		return nil, err
	}
	z, err := s.zoneToRepair(v, in)
	if err != nil {
		return nil, err
	}
	net := journal.Net(z, selection, time.Now())
	r, skipped := combine(v, z, net, refused)
	u := s.newUndoing(v, r, in.Target)
	u.Effect = history.Compare(r.Entry(""), r.After, r.Before)
	if r.Versioned() {
		if err := u.run(ctx, in.DryRun); err != nil {
			return nil, err
		}
	}
	u.noteGaps(net)
	u.noteAuthors(v, in, net)
	if len(net.Selected)+net.Later == 0 {
		u.noteNoMatch(v, journal, z, selection)
	}
	listed := min(len(skipped), maxSkipped)
	until := max(r.Number, 1) // 0 would let the write after an empty preview undo later changes
	return &rpc.UndoRecordsReply{Zone: u.Zone, Warnings: u.Warnings, Effect: history.ZoneUndo{
		Zone: r.Name, Since: selection.Since, Until: until, Changes: len(net.Selected), Written: len(net.Sets) - len(skipped),
		Differences: u.Effect.Differences, Omitted: u.Effect.Omitted, Skipped: skipped[:listed], SkippedOmitted: len(skipped) - listed,
		Incomplete: !net.LostUntil.IsZero(), Notes: u.Effect.Notes,
	}}, nil
}

// zoneToRepair checks the rights of a request, and returns its zone.
func (s *Ops) zoneToRepair(v *authz.Filter, in *rpc.UndoRecordsRequest) (*dnszone.Zone, error) {
	name := dnszone.Display(in.Zone)
	if err := v.Need(acl.DNSZone, name, acl.Write); err != nil {
		return nil, err
	}
	own := in.Author.Via == history.ViaToken && strings.EqualFold(in.Author.Accessor, v.Accessor)
	if in.Author.Via != "" && !own { // the result reveals the author of the changes
		if err := v.Need(acl.ACL, "", acl.Read); err != nil {
			return nil, fmt.Errorf("%w; only a token with that right may choose the changes of another author", err)
		}
	}
	_, z := s.Store.State().Zone(nil, in.Zone)
	if z == nil {
		return nil, fault.Newf(fault.NotFound, `DNS zone %s does not exist: if it was deleted, undo that change of "consul history -kind=zone"`, name)
	}
	return z, z.RefuseWrite()
}

// combine returns the part of net that can be undone, as a single revision. That revision has the number of the newest selected revision.
func combine(v *authz.Filter, z *dnszone.Zone, net history.Net, refused map[dnszone.Key]string) (*history.Revision, []history.SkippedSet) {
	r := &history.Revision{Kind: history.Record, Verb: history.Changed, Name: dnszone.Display(z.Name)}
	if len(net.Selected) > 0 {
		r.Number = net.Selected[len(net.Selected)-1].Number
	}
	removed := map[dnszone.Key]bool{}
	for _, set := range net.Sets {
		removed[set.Key] = set.Before == nil && !set.Overwritten
	}
	skipped := []history.SkippedSet{}
	for _, set := range net.Sets {
		reason := refused[set.Key]
		excludes := func(other *dnszone.Set) bool {
			return other.Datacenter == set.Key.Datacenter && set.Key.Type.Excludes(other.Type) && !removed[other.Key()]
		}
		switch {
		case set.By != nil:
			e := entryFor(v, set.By, "")
			reason = fmt.Sprintf("changed by %s at %s", e.Author, e.Time.Format(time.RFC3339))
		case set.Overwritten:
			reason = "changed by a write that the history lacks"
		case set.Before != nil && slices.ContainsFunc(z.At(set.Key.Name), excludes):
			reason = "the name now has a record of a type that excludes this one"
		}
		if reason != "" {
			skipped = append(skipped, history.SkippedSet{Field: set.Key.String(), Reason: reason})
			continue
		}
		if set.Before != nil {
			r.Before.Sets = append(r.Before.Sets, set.Before)
		}
		if set.After != nil {
			r.After.Sets = append(r.After.Sets, set.After)
		}
	}
	return r, skipped
}

// noteGaps reports the changes that the undo does not revert.
func (u *undoWriter) noteGaps(net history.Net) {
	if !net.LostUntil.IsZero() {
		u.note(`The history is incomplete: it may lack changes up to %s, or their authors. To get those records back, `+
			`use "consul snapshot restore -only=dns-zones FILE".`, net.LostUntil.Format(time.RFC3339))
	}
	if slices.ContainsFunc(net.Selected, func(r *history.Revision) bool { return r.Kind == history.Zone }) {
		u.note(`The zone itself was also created, deleted or configured. That is not undone; "consul history -kind=zone" lists it.`)
	}
	if net.Later > 0 {
		u.note("Changes that were made after the preview are not undone (%d). Repeat the command to see them.", net.Later)
	}
}
