package configops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/model/preview"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/store/state"
)

// Preview checks a change to a config entry as a write would, and returns its effect. A secondary datacenter uses its own copy
// of the entries. Preview does not check the CAS index, which refers to the primary's entry.
func (s *Ops) Preview(ctx context.Context, by rpc.Target, now *answers.Resolver, c *preview.Entry) (*preview.Effect, error) {
	in := &rpc.ConfigApplyRequest{Target: by, Put: c.Put, Kind: c.Kind, Name: c.Name}
	if s.IsPrimary() {
		in.CAS = c.CAS
	}
	v, kind, name, err := s.authorize(ctx, in)
	if err != nil {
		return nil, err
	}
	replaced, warnings, err := s.admit(ctx, v, in, kind, name)
	if err != nil {
		return nil, err
	}
	var scope answers.Scope
	if kind == configentry.KindServiceResolver || kind == configentry.KindTrafficPolicy {
		scope.Services = []string{name}
	} else {
		warnings.Addf("the preview does not show how a %s entry affects the mesh or particular clients", kind)
	}
	e, err := now.Compare(ctx, scope, func(tx *state.Txn) (err error) {
		w, done, around := state.ConfigWriter{Txn: tx}, false, s.surroundings(v)
		around.Entries = w.Set()
		if put := activated(in.Put); put != nil {
			done, err = w.Put(put, in.CAS, false)
			warnings = append(warnings, put.WarningsIn(around)...)
		} else {
			done, err = w.Delete(kind, name, in.CAS, false)
			warnings = append(warnings, configentry.DeletionWarnings(around, kind, name)...)
		}
		if err == nil && !done {
			return fault.Newf(fault.Invalid, "the ModifyIndex of %s/%s is not %d: read the entry again", kind, name, *in.CAS)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if risks := preview.StaleLimit(in.Put); !slices.Equal(risks, preview.StaleLimit(replaced)) {
		e.Risks = risks
	}
	e.Risks = append(e.Risks, preview.RemoteNames(replaced, in.Put)...)
	for _, w := range warnings {
		e.Notes = append(e.Notes, string(w))
	}
	return e, nil
}

// PreviewIntention checks a change to an intention as a write would, and reports what the intentions would then decide.
func (s *Ops) PreviewIntention(ctx context.Context, by rpc.Target, v *authz.Filter, c *preview.Intention) (*preview.Effect, error) {
	if err := s.CheckMesh(); err != nil {
		return nil, err
	}
	ops, i := intentionOps{Ops: s}, c.Intention
	if c.Op == intention.Create {
		i.ID = preview.NewID
	}
	change, err := ops.edit(ctx, by, c.Op, &i)
	if errors.Is(err, fault.NotFound) { // for the caller, NotFound means a server without previews
		err = fault.Newf(fault.Invalid, "%s", err)
	}
	if err != nil {
		return nil, err
	}
	_, before := ops.all(nil)
	if at := slices.IndexFunc(before, func(o *intention.Intention) bool { return o.ID == i.ID }); at >= 0 && c.Op == intention.DeleteByID {
		i = *before[at]
	}
	var wildcard *configentry.Entry
	if i.DestinationName != intention.Wildcard {
		wildcard = s.Store.State().ConfigEntries().Set().Get(configentry.KindServiceIntentions, intention.Wildcard)
	}
	verdict := func(all []*intention.Intention) string {
		fallback := intention.Default{Policy: s.Config.DefaultIntention, ACLAllow: v.DefaultAllow()}
		if intention.Decide(all, i.SourceName, i.DestinationName, fallback).Allowed {
			return "allowed"
		}
		return "denied"
	}
	note := fmt.Sprintf("connections from %s to %s are %s now, and would be %s",
		i.SourceName, i.DestinationName, verdict(before), verdict(intention.Of(change.Put, wildcard)))
	return &preview.Effect{Datacenter: s.Config.Datacenter, Notes: []string{note}}, nil
}
