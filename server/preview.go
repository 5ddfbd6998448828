package server

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/preview"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/server/queryops"
	"consul.internal/store/state"
)

// maxPreviews is the number of previews that a server computes at once.
const maxPreviews = 4

// changePreview applies a change to a copy of the state, and compares the answers.
func (s *Server) changePreview(ctx context.Context, in *rpc.PreviewRequest) (*preview.Effect, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.ChangePreview.Takes)
	defer cancel()
	select {
	case s.previews <- struct{}{}:
		defer func() { <-s.previews }()
	case <-ctx.Done():
		return nil, fault.Newf(fault.Unavailable, "the leader is busy with other previews: try again")
	}
	now := answers.New(s.Backend, v, s.Store.State().Fork())
	switch c := in.Change; {
	case c.Entry != nil:
		e, err := s.Entries.Preview(ctx, in.Target, now, c.Entry)
		return e, v.Conceal(err)
	case c.Intention != nil:
		return s.Entries.PreviewIntention(ctx, in.Target, v, c.Intention)
	case c.Query != nil:
		return (&queryops.Ops{Backend: s.Backend}).Preview(ctx, in.Target, v, now, c.Query)
	case c.Zone != nil:
		return s.Zones.Preview(ctx, v, now, c.Zone)
	case c.EndDrain != "":
		return s.Drains.PreviewEnd(ctx, in.Target, now, c.EndDrain)
	case c.Maintenance != nil:
		return s.previewInstances(ctx, v, now, []preview.Instance{c.Maintenance.Instance}, maintain(c.Maintenance.Enable))
	case len(c.Deregister) > 0:
		return s.previewInstances(ctx, v, now, c.Deregister, func(tx *state.Txn, i preview.Instance) error {
			return tx.Deregister(&catalog.Deregistration{Node: i.Node, ServiceID: i.ServiceID})
		})
	}
	return nil, backend.Required("change")
}

type instanceChange func(*state.Txn, preview.Instance) error

// previewInstances previews a change to each of the instances. The token needs the right to deregister them.
func (s *Server) previewInstances(ctx context.Context, v *authz.Filter, now *answers.Resolver, all []preview.Instance,
	change instanceChange) (*preview.Effect, error) {
	services := map[string]bool{}
	for _, i := range all {
		d := &catalog.Deregistration{Node: i.Node, ServiceID: i.ServiceID}
		if err := cmp.Or(ctx.Err(), d.Validate(), s.NewChangeAuthorizer(v).Deregister(d)); err != nil {
			return nil, err
		}
		names := s.Store.State().ServiceNamesOn(i.Node)
		if i.ServiceID != "" && names[catalog.Fold(i.ServiceID)] == "" {
			return nil, fault.Newf(fault.Invalid, "the catalog has no service with the ID %.100q on node %.100q", i.ServiceID, i.Node)
		}
		for id, name := range names {
			if i.ServiceID == "" || catalog.EqualFold(id, i.ServiceID) {
				services[name] = true
			}
		}
	}
	return now.Compare(ctx, answers.Scope{Services: slices.Collect(maps.Keys(services))}, func(tx *state.Txn) error {
		for _, i := range all {
			if err := change(tx, i); err != nil {
				return err
			}
		}
		return nil
	})
}

// maintain returns the change that an agent makes to the catalog when maintenance starts or ends.
func maintain(enable bool) instanceChange {
	return func(tx *state.Txn, i preview.Instance) error {
		check := &catalog.Check{Node: i.Node, CheckID: catalog.NodeMaintenance, ServiceID: i.ServiceID, Status: catalog.Critical}
		if i.ServiceID != "" {
			check.CheckID = catalog.ServiceMaintenancePrefix + i.ServiceID
		}
		if !enable {
			return tx.Deregister(&catalog.Deregistration{Node: i.Node, CheckID: check.CheckID})
		}
		node := &catalog.Node{Name: i.Node}
		return tx.EnsureRegistration(&catalog.Registration{Node: node, SkipNodeUpdate: true, Checks: []*catalog.Check{check}})
	}
}
