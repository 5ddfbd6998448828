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
	Changes  []unreplicatedSet // those that were made after the new primary's last copy
}

// unreplicatedSet has the form of a change in the HTTP API.
type unreplicatedSet struct {
	Verb       dnszone.Verb
	Name, Type string
	TTL        uint32   `json:",omitempty"`
	Data       []string `json:",omitempty"`
	Datacenter string   `json:",omitempty"`
}

// zoneIndexKey is the key under which a promotion.Digest has the ModifyIndex of a zone.
func zoneIndexKey(name string) promotion.Sum {
	return promotion.SumOf([]byte("dns-zone-index " + name))
}

// sourceKey is the key under which a promotion.Digest has the cluster whose indexes those are.
func sourceKey() promotion.Sum { return promotion.SumOf([]byte("source-cluster")) }

// isRebuiltSince reports whether this cluster was restored from a backup, and the new primary's base comes from another cluster.
// The indexes after the backup were then given out twice, so they do not show which records the new primary has copied.
func (s *Replicator) isRebuiltSince(base promotion.Digest) bool {
	c := s.Store.State().Cluster()
	source, known := base.Sums()[sourceKey()]
	return c.Origin != "" && known && source != promotion.SumOf([]byte(c.ID))
}

// withUnreplicatedRecords gives each change that has created or changed a zone its records. It leaves out a zone that only lags.
// The base is the new primary's. rival is this datacenter's own base if the new primary has not continued its data, and otherwise nil.
func (s *Replicator) withUnreplicatedRecords(ctx context.Context, changes []unreplicatedChange,
	base, competing promotion.Digest) ([]unreplicatedChange, error) {
	var all []unreplicatedChange
	sums, competingSums := base.Sums(), competing.Sums()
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
			if copied = uint64(sums[zoneIndexKey(info.Name)]); err == nil {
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
		if competing != nil { // the new primary's copy may have a higher index than our own writes
			since = min(copied, uint64(competingSums[zoneIndexKey(info.Name)]))
		}
		sets := unreplicatedSets(ours, theirs, since, copied)
		if ours.Settings.Type() == dnszone.Secondary && theirs != nil { // the new primary gets them from the source
			sets = []unreplicatedSet{}
		}
		if theirs == nil || len(sets) > 0 || !ours.Settings.Same(theirs.Settings) {
			c.Object = unreplicatedZone{ours.Settings, sets}
			all = append(all, c)
		}
	}
	return all, nil
}

// unreplicatedSets returns what was written to ours after the index since, and what it lacks of theirs at the index copied. Each side has
// given its later writes a higher index.
func unreplicatedSets(ours, theirs *dnszone.Zone, since, copied uint64) []unreplicatedSet {
	all := []unreplicatedSet{}
	ours.Changes(theirs, func(was, now *dnszone.Set) {
		set := cmp.Or(now, was)
		c := unreplicatedSet{Verb: dnszone.VerbDelete, Name: set.Name, Type: set.Type.String(), Datacenter: set.Datacenter}
		if now != nil {
			c.Verb, c.TTL, c.Data = dnszone.VerbSet, now.TTL, ours.Texts(now)
		}
		ourWrite := now != nil && now.ModifyIndex > since || now == nil && was.ModifyIndex <= copied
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

// askToOvertake lets the primary's serial jump above that of our version of a zone, which is about to be replaced. Two primaries
// that could not reach each other have jumped from the same number, and a secondary name server may have either's records.
func (s *Replicator) askToOvertake(ctx context.Context, ours *dnszone.Zone) error {
	in := &rpc.ZoneSourceRequest{Target: s.PrimaryReadOptions(0).Target, Zone: ours.Name, Above: ours.Mark()}
	_, err := rpc.Call(ctx, &s.source, rpc.ZoneOvertake, in)
	if errors.Is(err, fault.Denied) || errors.Is(err, fault.NotFound) { // the latter from release 0.3.0
		s.Log.Warn("the primary has not raised the serial of a DNS zone above this datacenter's; force a transfer at its secondary name servers",
			zap.String("zone", dnszone.Display(ours.Name)), zap.Error(err))
		return nil
	}
	return err
}
