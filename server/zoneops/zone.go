package zoneops

import (
	"cmp"
	"context"
	"errors"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"go.uber.org/zap"
)

// zoneFor returns the name of the zone that a request refers to, and that zone or nil. If zone is "", it picks the closest zone
// that contains name. The agent's domain counts as a zone even if it does not exist yet.
func (s *Ops) zoneFor(zone, name string) (string, *dnszone.Zone) {
	st := s.Store.State()
	if zone != "" {
		_, z := st.Zone(nil, zone)
		return zone, z
	}
	for above := range dnszone.Upwards(name) {
		if _, z := st.Zone(nil, above); z != nil || above == s.domain() {
			return above, z
		}
	}
	return "", nil
}

// needZone returns an error unless the token has the given access and the zone exists. It checks access first, so that unauthorized
// callers cannot learn whether the zone exists.
func needZone(v *authz.Filter, zone, name string, z *dnszone.Zone, want acl.Access) error {
	if err := v.Need(acl.DNSZone, dnszone.Display(cmp.Or(zone, name)), want); err != nil || z != nil {
		return err
	}
	if zone == "" {
		return fault.Newf(fault.NotFound, `%s is in no DNS zone: create one with "consul dns zone create"`, dnszone.Display(name))
	}
	return dnszone.Absent(zone)
}

func checkZoneIndex(zone string, z *dnszone.Zone, cas *uint64) error {
	var index uint64
	if z != nil {
		index = z.ModifyIndex
	}
	if cas != nil && *cas != index {
		return fault.Newf(fault.Conflict, "DNS zone %s has the index %d instead of %d: read it again", dnszone.Display(zone), index, *cas)
	}
	return nil
}

func (s *Ops) apply(ctx context.Context, in *rpc.ZoneApplyRequest) (*rpc.ZoneApplyReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if in.Zone == "" && (len(in.Changes) == 0 || in.Upload != "" || in.Create) {
		return nil, fault.Newf(fault.Invalid, "the request names no DNS zone")
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	if _, err := s.beginEdit(v, in); errors.Is(err, fault.Denied) { // before locking: denied calls must not delay writes
		return nil, err
	}
	name, _ := s.zoneFor(in.Zone, firstName(in))
	unlock, err := s.lockZone(ctx, name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	e, err := s.beginEdit(v, in)
	if err != nil {
		return nil, err
	}
	changes, err := s.uploads.take(v.Accessor, in)
	if err != nil || (in.More && !in.DryRun) {
		return new(rpc.ZoneApplyReply), err
	}
	for {
		out, err := s.edit(ctx, v, in, e, changes)
		if err == nil && !in.DryRun {
			s.awaitCopy(ctx, v, in, out)
		}
		if !errors.Is(err, errOvertaken) {
			return out, err
		}
		if e, err = s.beginEdit(v, in); err != nil {
			return nil, err
		}
	}
}

// errOvertaken means that a zone changed while a write to it was being computed, for example because it was deleted or its serial
// was raised.
var errOvertaken = errors.New("the DNS zone has changed meanwhile")

// edit applies changes to the editor and commits the result. Writes to other zones are blocked only during the commit.
func (s *Ops) edit(ctx context.Context, v *authz.Filter, in *rpc.ZoneApplyRequest, e *dnszone.Editor,
	changes []dnszone.Change) (*rpc.ZoneApplyReply, error) {
	for i := range changes {
		if err := cmp.Or(context.Cause(ctx), e.Do(&changes[i])); err != nil {
			return nil, err
		}
	}
	p, next, err := s.finishEdit(e)
	switch {
	case err != nil:
		return nil, err
	case p == nil:
		return &rpc.ZoneApplyReply{Zone: s.quotedInfo(v, next)}, nil
	case in.DryRun:
		return new(rpc.ZoneApplyReply), s.authorizeSets(v, p)
	case p.Base == 0 && !in.Create && in.Settings == nil && next.Records() == 0:
		return new(rpc.ZoneApplyReply), nil // a deletion must not create the zone of the agent's domain
	}
	if p, next, err = s.commit(ctx, v, in, e, p); err != nil {
		return nil, err
	}
	if p.Base == 0 {
		s.Log.Info("a DNS zone was created", zap.String("zone", dnszone.Display(next.Name)))
	}
	out := &rpc.ZoneApplyReply{Zone: s.quotedInfo(v, next), Changed: true, Warnings: s.zoneWarnings(v, p, next)}
	s.transferWarnings(&out.Warnings, v, p, e.Base(), next)
	if !in.Restore && (p.Base == 0 || next.Settings.Type() == dnszone.Forwarded) {
		s.warnUnanswered(ctx, &out.Warnings, v, in.Token, next)
	}
	return out, nil
}

// commit runs the checks that involve other zones, and writes the editor's patch. It returns the patch and the zone as stored.
func (s *Ops) commit(ctx context.Context, v *authz.Filter, in *rpc.ZoneApplyRequest, e *dnszone.Editor,
	p *dnszone.Patch) (*dnszone.Patch, *dnszone.Zone, error) {
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	if name, z := s.zoneFor(in.Zone, firstName(in)); (in.Zone == "" && name != e.Name()) || z.Sum() != e.Base().Sum() {
		return nil, nil, errOvertaken
	}
	p, next := e.Restamp(p, s.Store.Index()+1)
	_, all := s.Store.State().Zones(nil)
	if err := cmp.Or(dnszone.CheckLimits(all, next), s.authorizeSets(v, p)); err != nil {
		return nil, nil, err
	}
	if in.Settings != nil {
		defer s.dropUnusedKeys(ctx)
		if err := s.putSourceKey(ctx, in.SourceKey, next); err != nil {
			return nil, nil, err
		}
	}
	_, err = s.Store.PatchZone(ctx, p)
	return p, next, err
}

// firstName returns the name of a write's first change, or "".
func firstName(in *rpc.ZoneApplyRequest) string {
	if len(in.Changes) == 0 {
		return ""
	}
	return in.Changes[0].Set.Name
}

// beginEdit authorizes and validates a write. It returns an editor for the zone, with the request's settings already applied.
func (s *Ops) beginEdit(v *authz.Filter, in *rpc.ZoneApplyRequest) (*dnszone.Editor, error) {
	first := firstName(in)
	name, z := s.zoneFor(in.Zone, first)
	var e *dnszone.Editor
	var err error
	if z != nil {
		e = z.Edit()
	}
	// Creating or configuring a zone needs operator:write, because that controls what every machine resolves and who may transfer
	// the zone. Creating the zone for the agent's domain is exempt, since it shadows no outside names.
	operator := (in.Create && name != s.domain()) || in.Settings != nil
	if operator {
		err = v.Need(acl.Operator, "", acl.Write)
	}
	if err == nil && z == nil && (in.Create || name == s.domain()) {
		e, err = dnszone.Create(name)
	}
	switch {
	case err != nil:
	case e == nil:
		err = needZone(v, name, first, z, acl.Write)
	case !operator || len(in.Changes) > 0 || in.Upload != "":
		err = v.Need(acl.DNSZone, dnszone.Display(name), acl.Write)
	}
	if err == nil && in.Restore {
		err = v.Need(acl.ACL, "", acl.Write) // every restore needs acl:write
	}
	if err == nil && z == nil && !in.Restore {
		err = dnszone.RefuseNetwork(e.Name())
	}
	if err == nil && z == nil {
		err = s.admitZone(e.Name())
	}
	if err == nil && in.Settings != nil {
		err = s.admitSettings(e.Name(), *in.Settings)
	}
	if err == nil && (len(in.Changes) > 0 || in.Upload != "") {
		err = z.RefuseWrite()
	}
	if err == nil {
		err = s.configure(e, in)
	}
	if err != nil {
		return nil, err
	}
	if in.Restore {
		e.Restore()
		e.RaiseSerial(in.Serial)
	}
	return e, checkZoneIndex(name, z, in.CAS)
}

// finishEdit checks a write against the limits and the catalog's names. The patch is nil if nothing changes.
func (s *Ops) finishEdit(e *dnszone.Editor) (*dnszone.Patch, *dnszone.Zone, error) {
	st, now := s.Store.State(), time.Now()
	if e.Base() == nil {
		e.RaiseSerial(st.Cluster().DeletedZones.Of(e.Name()).Jumped(now))
	}
	p, next, err := e.Finish(dnszone.Stamp{Index: s.Store.Index() + 1, Now: now, Domain: s.domain()})
	if p == nil {
		return nil, next, err
	}
	_, all := st.Zones(nil)
	return p, next, cmp.Or(dnszone.CheckLimits(all, next), s.checkNames(p))
}

func (s *Ops) delete(ctx context.Context, in *rpc.ZoneDeleteRequest) (*rpc.ZoneApplyReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, in.Target, acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	unlock, err := s.LockZones(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	_, z := s.Store.State().Zone(nil, in.Zone)
	if err := checkZoneIndex(in.Zone, z, in.CAS); err != nil || z == nil {
		return new(rpc.ZoneApplyReply), err
	}
	if _, err := s.Store.DeleteZone(ctx, z.Name); err != nil {
		return nil, err
	}
	s.dropUnusedKeys(ctx)
	s.Log.Info("a DNS zone was deleted", zap.String("zone", dnszone.Display(z.Name)), zap.Int("records", z.Records()))
	return &rpc.ZoneApplyReply{Zone: s.quotedInfo(nil, z), Changed: true}, nil
}
