package zoneops

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/preview"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
)

// Preview checks a change to a DNS zone as a write would, and returns its effect. A secondary datacenter uses its own copy.
func (s *Ops) Preview(ctx context.Context, v *authz.Filter, now *answers.Resolver, c *preview.Zone) (_ *preview.Effect, err error) {
	in := &rpc.ZoneApplyRequest{Create: c.Create, Settings: c.Settings, Changes: c.Changes}
	if c.Create {
		in.CAS = new(uint64)
	}
	if c.Name != "" || c.Step == nil || c.Create || c.Delete {
		if in.Zone, err = dnszone.ParseName(c.Name); err != nil {
			return nil, err
		}
	}
	var e *preview.Effect
	if c.Delete {
		e, err = s.previewDeletion(ctx, v, now, in.Zone)
	} else {
		e, err = s.previewEdit(ctx, v, now, in, c.Step)
	}
	if errors.Is(err, fault.NotFound) || errors.Is(err, fault.Conflict) { // for the caller, NotFound means a server without previews
		err = fault.Newf(fault.Invalid, "%s", err)
	}
	return e, err
}

func (s *Ops) previewEdit(ctx context.Context, v *authz.Filter, now *answers.Resolver, in *rpc.ZoneApplyRequest,
	step *dnszone.Step) (*preview.Effect, error) {
	var datacenter string
	if step != nil {
		change, err := step.Change()
		if err != nil {
			return nil, err
		}
		in.Changes, datacenter = []dnszone.Change{change}, change.Set.Datacenter
	}
	editor, err := s.beginEdit(v, in)
	for i := 0; err == nil && i < len(in.Changes); i++ {
		err = editor.Do(&in.Changes[i])
	}
	if err != nil {
		return nil, err
	}
	p, next, err := s.finishEdit(editor)
	if err != nil || p == nil {
		return &preview.Effect{Datacenter: s.Config.Datacenter}, err
	}
	if err := s.authorizeSets(v, p); err != nil {
		return nil, err
	}
	e, err := now.CompareZone(ctx, next.Name, next, p.Sets, datacenter)
	if err != nil {
		return nil, err
	}
	old := editor.Base()
	if old != nil {
		e.Risks = preview.Loss(old.Name, old.Records()-next.Records(), old.Records())
	}
	if next.Name != s.domain() && (old == nil || old.Settings.FallThrough != next.Settings.FallThrough) {
		e.Risks = append(e.Risks, preview.Hiding(next.Name, next.Settings)...)
		e.Notes = append(e.Notes, otherNames(next))
	}
	for _, w := range s.zoneWarnings(v, p, next) {
		e.Notes = append(e.Notes, string(w))
	}
	return e, nil
}

// otherNames describes what happens to the names that have no records in z.
func otherNames(z *dnszone.Zone) string {
	fate := "NXDOMAIN"
	switch {
	case z.Settings.Type() == dnszone.Forwarded:
		fate = "forwarded"
	case z.Settings.FallThrough:
		fate = "left to the recursors"
	}
	return fmt.Sprintf("the names below %s that the zone lacks would be %s", dnszone.Display(z.Name), fate)
}

func (s *Ops) previewDeletion(ctx context.Context, v *authz.Filter, now *answers.Resolver, zone string) (*preview.Effect, error) {
	if err := v.Need(acl.Operator, "", acl.Write); err != nil {
		return nil, err
	}
	_, z := s.Store.State().Zone(nil, zone)
	if z == nil {
		return nil, dnszone.Absent(zone)
	}
	e, err := now.CompareZone(ctx, zone, nil, nil, "")
	if err != nil {
		return nil, err
	}
	_, keys := s.Store.State().TSIGKeys(nil)
	var lost []string
	for _, k := range keys {
		if s.endsWith(z, k) {
			lost = append(lost, dnszone.Display(k.Name))
		}
	}
	const risk = "this also deletes the zone's TSIG keys, whose secrets only a full restore brings back: "
	switch {
	case len(lost) == 0:
	case v.MayRead(acl.ACL, ""):
		e.Risks = append(e.Risks, risk+strings.Join(lost, ", "))
	default:
		e.Risks = append(e.Risks, fmt.Sprintf(risk+"%d that the token may not read", len(lost)))
	}
	return e, nil
}

// endsWith reports whether z is the only zone that uses a key.
func (s *Ops) endsWith(z *dnszone.Zone, k *dnszone.TSIGKey) bool {
	uses := func(o *dnszone.Zone) bool { return k.BelongsTo(o.Name) || o.Settings.Source.Key == k.Name }
	if !uses(z) {
		return false
	}
	_, all := s.Store.State().Zones(nil)
	return len(backend.Keep(all, uses)) == 1
}
