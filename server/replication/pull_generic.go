package replication

import (
	"context"
	"errors"
	"slices"

	"consul.internal/generic"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// genericKinds returns the declarations of the generic kinds that are replicated.
func (s *Replicator) genericKinds() (all []kind) {
	for _, k := range s.Config.Kinds {
		if k.Local {
			continue
		}
		all = append(all, kind{
			id: promotion.Kind(k.Name), name: k.Name, filtered: true, off: s.InBranch(),
			stored: func(st *state.State) objects { return genericObjects(rows(st.Objects(nil, k.Name))) },
			pull: func(p *puller, ctx context.Context, index uint64) (uint64, error) {
				return p.pullGeneric(ctx, k, index)
			},
		})
	}
	return all
}

// Lacks reports whether this is a secondary datacenter that has never replicated kind k, although the primary may have such
// objects.
func (s *Replicator) Lacks(k generic.Kind) bool {
	return !k.Local && !s.IsPrimary() && (s.Store.State().Cluster().Source == "" || s.replica().Missing.Has(promotion.Kind(k.Name)))
}

func genericObjects(all []*generic.Object) objects {
	return objectsOf(all, func(o *generic.Object) object {
		return object{promotion.Kind(o.Kind), o.Name, promotion.SumOf(o.Value), o}
	})
}

func (s *puller) pullGeneric(ctx context.Context, k generic.Kind, index uint64) (uint64, error) {
	in := &rpc.ObjectListRequest{ReadOptions: s.PrimaryReadOptions(index), Kind: k.Name, Replicates: true}
	out, err := rpc.Call(ctx, &s.source, rpc.ObjectList, in)
	_, have := s.Store.State().Objects(nil, k.Name)
	if errors.Is(err, fault.NotFound) && len(have) == 0 {
		// The primary or a relay is too old for this kind, so no such object can have been written.
		if index > 0 {
			sleep.For(ctx, upgradeInterval)
		}
		out, err = &rpc.ObjectListReply{ReadMeta: rpc.ReadMeta{Index: 1}}, nil
	}
	if err != nil {
		return 0, err
	}
	if slices.ContainsFunc(out.Objects, func(o *generic.Object) bool { return o == nil || o.Kind != k.Name || len(o.Value) == 0 }) {
		return 0, fault.Newf(fault.Invalid, "the primary has sent a malformed list of %s", k.Name)
	}
	if err := s.saveUnreplicated(ctx, promotion.Kind(k.Name), genericObjects(out.Objects)); err != nil {
		return 0, err
	}
	changes, gone := diff(have, out.Objects, func(o *generic.Object) string { return o.Name },
		func(a, b *generic.Object) bool {
			return a.ModifyIndex == b.ModifyIndex && slices.Equal(a.Value, b.Value)
		})
	for _, name := range gone {
		changes = append(changes, &generic.Object{Kind: k.Name, Name: name})
	}
	for _, o := range slices.Backward(changes) { // a deletion may be a revocation, so it comes first
		c := &fsm.ChangeObject{Object: *o}
		c.Object.Level = k.Level
		err := s.Write(ctx, func(ctx context.Context) (uint64, error) {
			_, err := s.Store.ChangeObject(ctx, c)
			return 0, err
		})
		if err != nil {
			return 0, err
		}
	}
	return out.Index, nil
}
