package historyops

import (
	"context"

	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/model/preview"
	"consul.internal/rpc"
)

// zone undoes the change of a zone or of records. The serial moves forward as with any write.
func (u *undoWriter) zone(ctx context.Context) error {
	in := &rpc.ZoneApplyRequest{Target: u.target, ForwardFlag: rpc.ForwardFlag{Forwarded: true}, Zone: u.r.Name + "."}
	if u.r.Kind == history.Zone {
		if u.r.Verb == history.Created {
			return u.deleteZone(ctx, &rpc.ZoneDeleteRequest{Target: in.Target, ForwardFlag: in.ForwardFlag, Zone: in.Zone})
		}
		in.Settings, in.Create = new(dnszone.Settings), u.r.Verb == history.Deleted
		if err := u.former(in.Settings); err != nil {
			return err
		}
		u.noteLostKeys(in.Settings)
	}
	in.Restore = u.restores // release 0.3.0 has stored records that would be refused as new ones
	for _, set := range u.r.After.Sets {
		key := dnszone.Set{Name: set.Name, Type: set.Type, Datacenter: set.Datacenter}
		in.Changes = append(in.Changes, dnszone.Change{Verb: dnszone.VerbDelete, Set: key})
	}
	for _, set := range u.r.Before.Sets {
		if !set.Generated { // the zone generates these again
			in.Changes = append(in.Changes, dnszone.Change{Verb: dnszone.VerbSet, Set: *set})
		}
	}
	if !in.Create {
		u.change = &preview.Change{Zone: &preview.Zone{Name: in.Zone, Settings: in.Settings, Changes: in.Changes}}
	}
	out, err := rpc.Call(ctx, u, rpc.ZoneApply, in)
	if err == nil {
		u.Zone, u.Warnings = out.Zone, out.Warnings
	}
	return err
}

func (u *undoWriter) noteLostKeys(former *dnszone.Settings) {
	for _, name := range u.r.LostKeys {
		u.note(`The zone comes back without its TSIG key %s. Create the key again with "consul dns key create".`, dnszone.Display(name))
	}
	if name := former.Source.Key; name != "" && u.Store.State().TSIGKey(name) == nil {
		u.note("The TSIG key %s for the zone's primary is lost. Transfers fail until the zone gets that key again.", dnszone.Display(name))
	}
}

func (u *undoWriter) deleteZone(ctx context.Context, in *rpc.ZoneDeleteRequest) error {
	_, keys := u.Store.State().TSIGKeys(nil)
	for _, k := range keys {
		if k.BelongsTo(in.Zone) {
			u.note("The zone loses its TSIG key %s, which no undo brings back.", dnszone.Display(k.Name))
		}
	}
	u.change = &preview.Change{Zone: &preview.Zone{Name: in.Zone, Delete: true}}
	out, err := rpc.Call(ctx, u, rpc.ZoneDelete, in)
	if err == nil {
		u.Zone = out.Zone
	}
	return err
}
