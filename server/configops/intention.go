package configops

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/go-uuid"
)

// intentionOps implements the RPC handlers for intentions.
type intentionOps struct {
	*Ops
	editing chan struct{} // serializes edits, so that they do not fail each other's CAS
}

func handleIntentions(s *Ops) {
	ops := intentionOps{s, make(chan struct{}, 1)}
	backend.Handle(s.Backend, rpc.IntentionApply, ops.apply)
	backend.Handle(s.Backend, rpc.IntentionGet, ops.get)
	backend.Handle(s.Backend, rpc.IntentionList, ops.list)
	backend.Handle(s.Backend, rpc.IntentionCheck, ops.check)
}

// apply changes one intention. The leader edits the destination's config entry and writes it
// with a CAS, so that the raft log contains only commands that every release understands.
func (s intentionOps) apply(ctx context.Context, in *rpc.IntentionApplyRequest) (*rpc.IntentionApplyReply, error) {
	if err := s.CheckMesh(); err != nil {
		return nil, err
	}
	if !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.IntentionApply, in)
	}
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	i := in.Intention
	if in.Op == intention.Create {
		if i.ID != "" {
			return nil, fault.Newf(fault.Invalid, "ID must be empty when creating a new intention")
		}
		var err error
		if i.ID, err = uuid.GenerateUUID(); err != nil {
			return nil, err
		}
	}
	if err := s.VerifyLeader(ctx); err != nil { // the edit depends on the current state
		return nil, err
	}
	select {
	case s.editing <- struct{}{}:
		defer func() { <-s.editing }()
	case <-ctx.Done():
		return nil, fault.With(fault.Unavailable, context.Cause(ctx))
	}
	return &rpc.IntentionApplyReply{ID: i.ID}, s.Write(ctx, func(ctx context.Context) (uint64, error) {
		for {
			change, err := s.edit(ctx, in.Target, in.Op, &i)
			if err != nil {
				return 0, err
			}
			if entries := s.Store.State().ConfigEntries(); change.Put != nil && entries.Set().Get(change.Put.Kind, change.Put.Name) == nil {
				if err := s.CheckRoom(ctx, "config entries", entries.Count()); err != nil {
					return 0, err
				}
			}
			if done, err := store.ChangeConfig(ctx, s.Store, change); done || err != nil {
				return 0, err
			}
		}
	})
}

// edit authorizes an intention change and builds the raft command that applies it.
func (s intentionOps) edit(ctx context.Context, by rpc.Target, op intention.Op, i *intention.Intention) (*fsm.ChangeConfig, error) {
	destination := i.DestinationName
	if op == intention.UpdateByID || op == intention.DeleteByID {
		_, all := s.all(nil)
		at := slices.IndexFunc(all, func(o *intention.Intention) bool { return o.ID == i.ID })
		if at < 0 || i.ID == "" {
			return nil, fault.Newf(fault.NotFound,
				"Cannot modify non-existent intention: %q; \"consul intention list\" shows the IDs", i.ID)
		}
		destination = all[at].DestinationName
	}
	if err := s.AuthorizeWrite(ctx, by, acl.Intention, destination); err != nil {
		return nil, err
	}
	entries := s.Store.State().ConfigEntries().Set()
	old := entries.Get(configentry.KindServiceIntentions, destination)
	e, err := intention.Edit(old, op, i, time.Now())
	if err != nil {
		return nil, err
	}
	var index uint64
	if old != nil {
		index = old.ModifyIndex
	}
	if intention.Empty(e) {
		return &fsm.ChangeConfig{Kind: e.Kind, Name: destination, CAS: &index}, nil
	}
	// Deleting an intention or ending a trial skips Admit. Both must work even on an entry that an earlier release stored and that
	// Admit now rejects.
	restricts := op == intention.Delete || op == intention.DeleteByID || (op == intention.SetTrial && i.Meta[intention.TrialKey] == "")
	if err = e.Prepare(); err == nil && !restricts {
		err = configentry.Admit(entries, e.Kind, e.Name, e)
	}
	return &fsm.ChangeConfig{Put: e, CAS: &index}, err
}

func (s intentionOps) all(ws memdb.WatchSet) (uint64, []*intention.Intention) {
	index, entries := s.Store.State().ConfigEntries().List(ws, configentry.KindServiceIntentions)
	return index, intention.Of(entries...)
}

// to returns the intentions that apply to a destination.
func (s intentionOps) to(ws memdb.WatchSet, destination string) (uint64, []*intention.Intention) {
	entries := s.Store.State().ConfigEntries()
	index, exact := entries.Get(ws, configentry.KindServiceIntentions, destination)
	if destination == intention.Wildcard {
		return index, intention.Of(exact)
	}
	other, wildcard := entries.Get(ws, configentry.KindServiceIntentions, intention.Wildcard)
	return max(index, other), intention.Of(exact, wildcard)
}

// mayReadIntention reports whether the token may read the intentions of i's source or destination.
func mayReadIntention(v *authz.Filter, i *intention.Intention) bool {
	return v.MayRead(acl.Intention, i.DestinationName) || (i.SourcePeer == "" && v.MayRead(acl.Intention, i.SourceName))
}

// get looks up a single intention. The reply is empty if it does not exist.
func (s intentionOps) get(ctx context.Context, in *rpc.IntentionGetRequest) (*rpc.IntentionsReply, error) {
	if err := s.CheckMesh(); err != nil {
		return nil, err
	}
	out := new(rpc.IntentionsReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		var list []*intention.Intention
		if in.ID != "" {
			index, list = s.all(ws)
		} else {
			index, list = s.to(ws, in.Destination)
		}
		at := slices.IndexFunc(list, func(i *intention.Intention) bool {
			if in.ID != "" {
				return i.ID == in.ID
			}
			return i.SourcePeer == in.Peer && catalog.EqualFold(i.SourceName, in.Source) &&
				catalog.EqualFold(i.DestinationName, in.Destination)
		})
		switch {
		case at < 0:
			out.Intentions = nil
		case mayReadIntention(v, list[at]):
			out.Intentions = list[at : at+1]
		default:
			err = v.Need(acl.Intention, list[at].DestinationName, acl.Read)
		}
		return index, err
	})
}

func (s intentionOps) list(ctx context.Context, in *rpc.IntentionListRequest) (*rpc.IntentionsReply, error) {
	if err := s.CheckMesh(); err != nil {
		return nil, err
	}
	wanted, err := filter.Compile[*intention.Intention](ctx, in.Filter)
	if err != nil {
		return nil, err
	}
	names := slices.Concat(in.Sources, in.Destinations)
	out := new(rpc.IntentionsReply)
	rows := state.Rows.ConfigEntries
	return out, s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		for _, name := range names {
			if err := v.Need(acl.Intention, name, acl.Read); err != nil {
				return 0, err
			}
		}
		var list []*intention.Intention
		switch {
		case len(names) == 0:
			index, list = s.all(ws)
			list = authz.Readable(v, list, func(i *intention.Intention) bool { return mayReadIntention(v, i) })
		case len(names) == 1 && len(in.Destinations) == 1: // fast path for the blocking queries that proxies issue
			index, list = s.to(ws, names[0])
		default:
			index, list = s.all(ws)
			list = slices.DeleteFunc(list, func(i *intention.Intention) bool {
				return !slices.ContainsFunc(in.Sources, i.From) && !slices.ContainsFunc(in.Destinations, i.To)
			})
		}
		out.Intentions, err = filter.Slice(v.Turn, wanted, list)
		return index, err
	})
}

func (s intentionOps) check(ctx context.Context, in *rpc.IntentionCheckRequest) (*rpc.IntentionCheckReply, error) {
	if err := s.CheckMesh(); err != nil {
		return nil, err
	}
	out := new(rpc.IntentionCheckReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Service, in.Destination, acl.Read); err != nil {
			return 0, err
		}
		index, list := s.to(ws, in.Destination)
		_, own := s.Store.State().ConfigEntries().Get(ws, configentry.KindServiceIntentions, in.Destination)
		out.Decision = intention.Decide(list, in.Source, in.Destination,
			intention.Default{Policy: s.Config.DefaultIntention, ACLAllow: v.DefaultAllow()}).During(intention.TrialOf(own), time.Now())
		if !v.MayRead(acl.Intention, in.Destination) {
			out.Decision.Intentions = nil
		}
		return index, nil
	})
}
