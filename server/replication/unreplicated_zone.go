package replication

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// unreplicatedZone is a DNS zone in a file of unreplicated changes.
type unreplicatedZone struct {
	Settings dnszone.Settings
	Changes  []unreplicatedSet // changes made after the new primary last replicated the zone
}

// unreplicatedSet is a change to a record set, in the format of the HTTP API.
type unreplicatedSet struct {
	Verb       dnszone.Verb
	Name, Type string
	TTL        uint32   `json:",omitempty"`
	Data       []string `json:",omitempty"`
	Datacenter string   `json:",omitempty"`
}

// withUnreplicatedRecords adds the unreplicated record sets to each created or changed zone in changes. It omits zones that are
// merely behind the primary.
//
// base describes the new primary's objects at its promotion. competing describes this datacenter's objects at its own promotion. It
// is nil if the new primary continued from this datacenter's data.
func (s *Replicator) withUnreplicatedRecords(ctx context.Context, changes []unreplicatedChange,
	base, competing promotion.Digest) ([]unreplicatedChange, error) {
	var all []unreplicatedChange
	sums, competingSums := baseSums(base.Sums()), baseSums(competing.Sums())
	for _, c := range changes {
		info, ok := c.Object.(dnszone.Info)
		if !ok || c.Change == deleted {
			all = append(all, c)
			continue
		}
		var theirs *dnszone.Zone
		var copied uint64
		_, ours := s.Store.State().Zone(nil, info.Name)
		if ours == nil { // a snapshot was restored meanwhile
			return nil, dnszone.ErrOtherBase
		}
		if c.Change == changed {
			p, _, err := rpc.FetchZone(ctx, &s.source, s.PrimaryReadOptions(0), info.Name, ours)
			if copied = sums.zoneIndex(info.Name); err == nil {
				theirs, err = ours.Apply(p)
			}
			if err == nil && theirs.Collides(ours.Mark()) {
				err = s.askToOvertake(ctx, ours)
			}
			if err != nil {
				return nil, err
			}
		}
		since := copied
		if competing != nil { // Use the lower index, because local writes may have lower indexes than the new primary's copy of the zone.
			since = min(copied, competingSums.zoneIndex(info.Name))
		}
		sets := unreplicatedSets(ours, theirs, since, copied)
		if ours.Settings.Type() == dnszone.Secondary && theirs != nil {
			// The new primary transfers these records from the zone's source itself.
			sets = []unreplicatedSet{}
		}
		if theirs == nil || len(sets) > 0 || !ours.Settings.Same(theirs.Settings) {
			c.Object = unreplicatedZone{ours.Settings, sets}
			all = append(all, c)
		}
	}
	return all, nil
}

// unreplicatedSets compares the local version of a zone (ours) with the primary's (theirs), and returns the local changes that the
// primary lacks. A record set in ours is a local write if ModifyIndex > since. A set found only in theirs is a local deletion if
// ModifyIndex <= copied; with a higher index, the new primary wrote it.
func unreplicatedSets(ours, theirs *dnszone.Zone, since, copied uint64) []unreplicatedSet {
	all := []unreplicatedSet{}
	ours.Changes(theirs, func(was, now *dnszone.Set) {
		set := cmp.Or(now, was)
		c := unreplicatedSet{Verb: dnszone.VerbDelete, Name: set.Name, Type: set.Type.String(), Datacenter: set.Datacenter}
		if now != nil {
			c.Verb, c.TTL, c.Data = dnszone.VerbSet, now.TTL, ours.Texts(now)
		}
		ourWrite := (now != nil && now.ModifyIndex > since) || (now == nil && was.ModifyIndex <= copied)
		if ourWrite && !set.Generated && !was.Same(now) {
			all = append(all, c)
		}
	})
	slices.SortFunc(all, func(a, b unreplicatedSet) int { // deletions come first, to make room for a CNAME
		return cmp.Or(cmp.Compare(a.Verb, b.Verb), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type),
			cmp.Compare(a.Datacenter, b.Datacenter))
	})
	return all
}

// askToOvertake asks the primary to raise a zone's serial above that of the local version, which is about to be replaced. Two
// partitioned primaries may have used the same serials for different records, and a secondary name server may hold either version.
func (s *Replicator) askToOvertake(ctx context.Context, ours *dnszone.Zone) error {
	in := &rpc.ZoneSourceRequest{Target: s.PrimaryReadOptions(0).Target, Zone: ours.Name, Above: ours.Mark()}
	_, err := rpc.Call(ctx, &s.source, rpc.ZoneOvertake, in)
	if errors.Is(err, fault.Denied) || errors.Is(err, fault.NotFound) {
		s.Log.Warn("the primary has not raised the serial of a DNS zone above this datacenter's; force a transfer at its secondary name servers",
			zap.String("zone", dnszone.Display(ours.Name)), zap.Error(err))
		return nil
	}
	return err
}
