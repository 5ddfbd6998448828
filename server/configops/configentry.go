package configops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/filter"
	"consul.internal/internal/version"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/server/answers"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
)

// apply writes or deletes a config entry in the primary datacenter.
func (s *Ops) apply(ctx context.Context, in *rpc.ConfigApplyRequest) (*rpc.ConfigApplyReply, error) {
	in = in.Unguarded()
	if !s.IsPrimary() {
		return backend.Forward(ctx, s.Backend, rpc.ConfigApply, in)
	}
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	v, kind, name, err := s.authorize(ctx, in)
	if err != nil {
		return nil, err
	}
	change := &fsm.ChangeConfig{Put: in.Put, CAS: in.CAS}
	if in.Put == nil {
		change.Kind, change.Name = kind, name
	}
	out, err := s.change(ctx, v, in, change, kind, name)
	return out, v.Conceal(err)
}

// authorize prepares the entry of a request, and checks the token's rights. It returns the entry's kind and name.
func (s *Ops) authorize(ctx context.Context, in *rpc.ConfigApplyRequest) (v *authz.Filter, kind, name string, err error) {
	if in.Restore {
		if err := s.AuthorizeWrite(ctx, in.Target, acl.ACL, ""); err != nil {
			return nil, "", "", err
		}
	}
	if in.Put != nil {
		if body := in.Put.Body.ServiceIntentions; body != nil && !in.Restore {
			body.DropIDs() // a user-supplied ID could collide with another destination's intention
		}
		if err := in.Put.Prepare(); err != nil {
			return nil, "", "", err
		}
	} else {
		if err := configentry.CheckKind(in.Kind); err != nil {
			return nil, "", "", err
		}
		if in.Name == "" {
			return nil, "", "", fault.Newf(fault.NotFound, "Must provide both a kind and name to delete")
		}
	}
	kind, name = in.Kind, in.Name
	if in.Put != nil {
		kind, name = in.Put.Kind, in.Put.Name
	}
	take := authz.ConfigWrite(kind, name)
	if err := s.AuthorizeWrite(ctx, in.Target, take.Resource, take.Name); err != nil {
		return nil, "", "", err
	}
	v, err = s.Filter(ctx, in.Target)
	if err == nil && in.Put != nil {
		err = v.NeedTargets(in.Put)
	}
	return v, kind, name, err
}

// change validates an already authorized change against the other config entries, and writes it.
func (s *Ops) change(ctx context.Context, v *authz.Filter, in *rpc.ConfigApplyRequest, change *fsm.ChangeConfig,
	kind, name string) (*rpc.ConfigApplyReply, error) {
	if slices.Contains(configentry.ChainKinds(), kind) {
		// Serialize these writes: two that are valid alone could together form a loop or an overlong chain.
		if err := s.LockAsLeader(ctx, s.chainLock, "resolvers, splitters and traffic policies"); err != nil {
			return nil, err
		}
		defer func() { <-s.chainLock }()
	}
	replaced, nesting, err := s.admit(ctx, v, in, kind, name)
	if err != nil {
		return nil, err
	}
	out := new(rpc.ConfigApplyReply)
	return out, s.Write(ctx, func(ctx context.Context) (_ uint64, err error) {
		change.Put = activated(in.Put)
		out.Done, err = store.ChangeConfig(ctx, s.Store, change)
		switch {
		case out.Done && in.Put != nil:
			out.Warnings = slices.Concat(intention.TrialWarnings(replaced, in.Put, time.Now()), nesting,
				change.Put.WarningsIn(s.surroundings(v)))
		case out.Done:
			out.Warnings = slices.Concat(intention.TrialWarnings(replaced, nil, time.Now()), nesting,
				configentry.DeletionWarnings(s.surroundings(v), kind, name))
		}
		return 0, err
	})
}

// admit checks a change against the other entries and the limits. It returns the entry that the change replaces, or nil, and
// warnings about nested splits.
func (s *Ops) admit(ctx context.Context, v *authz.Filter, in *rpc.ConfigApplyRequest,
	kind, name string) (*configentry.Entry, warning.List, error) {
	if err := configentry.Admit(s.Store.State().ConfigEntries().Set(), kind, name, in.Put); err != nil {
		return nil, nil, cmp.Or(s.VerifyLeader(ctx), err) // a follower's entries may be outdated
	}
	nesting, err := configentry.AdmitNesting(s.Store.State().ConfigEntries().Set(), kind, name, activated(in.Put), v.QuotesService)
	if err != nil && !in.Restore {
		return nil, nil, cmp.Or(s.VerifyLeader(ctx), err)
	}
	if err := intention.AdmitTrial(in.Put, time.Now()); err != nil {
		return nil, nil, err
	}
	_, replaced := s.Store.State().ConfigEntries().Get(nil, kind, name)
	if in.CheckFilters {
		if err := in.Put.CheckNewFilters(replaced); err != nil {
			return nil, nil, cmp.Or(s.VerifyLeader(ctx), err)
		}
	}
	if in.Put != nil && replaced == nil && !in.Restore {
		if err := s.CheckRoom(ctx, "config entries", s.Store.State().ConfigEntries().Count()); err != nil {
			return nil, nil, err
		}
	}
	return replaced, nesting, nil
}

func (s *Ops) surroundings(v *authz.Filter) configentry.Surroundings {
	st := s.Store.State()
	return configentry.Surroundings{
		Datacenters: s.Datacenters(), Entries: st.ConfigEntries().Set(), Located: st.Located,
		Registered: func(service string) bool {
			_, instances := st.CatalogService(nil, service, false)
			return len(instances) > 0
		},
		Pinned: func(service string) bool { return len(answers.New(s.Backend, v, st).Pins()[catalog.Fold(service)]) > 0 },
		Hidden: func(service string) bool { return service != catalog.AllServices && !v.QuotesService(service) },
	}
}

func (s *Ops) get(ctx context.Context, in *rpc.ConfigGetRequest) (*rpc.ConfigEntriesReply, error) {
	if err := configentry.CheckKind(in.Kind); err != nil {
		return nil, err
	}
	out := new(rpc.ConfigEntriesReply)
	err := s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		index, e := s.Store.State().ConfigEntries().Get(ws, in.Kind, in.Name)
		if take := authz.ConfigRead(in.Kind, in.Name); !v.Has(take) {
			return 0, v.Need(take.Resource, take.Name, acl.Read)
		}
		if e == nil {
			return 0, fault.Newf(fault.NotFound, "Config entry not found for %q / %q", in.Kind, in.Name)
		}
		out.Entries = []*configentry.Entry{e}
		return index, nil
	})
	return out, err
}

func (s *Ops) list(ctx context.Context, in *rpc.ConfigListRequest) (*rpc.ConfigEntriesReply, error) {
	if in.Copy != nil {
		return s.copyEntries(ctx, in)
	}
	if in.Kind != "" {
		if err := configentry.CheckKind(in.Kind); err != nil {
			return nil, err
		}
	}
	if replicates := in.DataID != ""; replicates && !in.WithNetworks {
		return nil, fmt.Errorf("a server of the secondary datacenter runs an unsupported release: %s", version.UpgradeAdvice)
	}
	wanted, err := filter.CompileFor(ctx, in.Filter, configentry.FilterLayout(in.Kind))
	if err != nil {
		return nil, err
	}
	out := &rpc.ConfigEntriesReply{WithPolicies: in.WithPolicies, WithNetworks: in.WithNetworks}
	rows := state.Rows.ConfigEntries
	err = s.Scan(ctx, &in.ReadOptions, &out.ReadMeta, rows, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		index, out.Entries = s.Store.State().ConfigEntries().List(ws, in.Kind)
		index = max(index, s.awaitZones(ws, in, out))
		out.Entries = authz.Readable(v, out.Entries, v.Entry)
		out.Entries, err = filter.Slice(v.Turn, wanted, out.Entries)
		if in.Kind == "" && v.Removed {
			return 0, errHiddenEntries()
		}
		return index, err
	})
	return out, err
}

// activated returns a copy of e. The copy is marked Active if e has mesh routing settings.
func activated(e *configentry.Entry) *configentry.Entry {
	if e == nil {
		return nil
	}
	out := *e
	out.Active = e.Routes()
	return &out
}
