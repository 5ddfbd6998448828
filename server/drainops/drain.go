package drainops

import (
	"context"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/go-uuid"
	"go.uber.org/zap"
)

// authorize returns an error unless this server is the leader of the target datacenter and the token has operator:write.
func (s *Ops) authorize(ctx context.Context, t rpc.Target) error {
	if err := s.CheckDatacenter(t); err != nil {
		return err
	}
	if err := s.VerifyLeader(ctx); err != nil {
		return err
	}
	return s.AuthorizeWrite(ctx, t, acl.Operator, "")
}

// admit authorizes and validates a request to start or preview a drain. The returned drain has no ID yet.
func (s *Ops) admit(ctx context.Context, in *rpc.DrainRequest) (*catalog.Drain, error) {
	if err := s.authorize(ctx, in.Target); err != nil {
		return nil, err
	}
	if err := in.Order.Validate(); err != nil {
		return nil, err
	}
	if _, all := s.Store.State().Drains(nil); len(all) >= catalog.MaxDrains {
		return nil, catalog.TooManyDrains()
	}
	return in.Order.At(time.Now()), nil
}

func (s *Ops) start(ctx context.Context, in *rpc.DrainRequest) (*rpc.DrainReply, error) {
	d, err := s.admit(ctx, in)
	if err != nil {
		return nil, err
	}
	if d.ID, err = uuid.GenerateUUID(); err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	if err := s.Write(ctx, func(ctx context.Context) (uint64, error) { return s.Store.StartDrain(ctx, d) }); err != nil {
		return nil, err
	}
	s.logDrain("a drain has started", d)
	return &rpc.DrainReply{Drain: d, Warnings: s.warnings(d)}, nil
}

// warnings warns if d matches nothing, unless its instances were stopped during an earlier drain.
func (s *Ops) warnings(d *catalog.Drain) warning.List {
	if s.Store.State().InheritsNames(d) {
		return nil
	}
	return s.unmatched(d)
}

// unmatched returns a warning for each selector of d that matches no instance.
func (s *Ops) unmatched(d *catalog.Drain) (list warning.List) {
	const (
		later = "the drain applies to instances that match later"
		typo  = "check the spelling; " + later
	)
	st := s.Store.State()
	if d.Service != "" && !st.HasService(d.Service) {
		list.Addf("drain: Service %q has no instance in datacenter %s: %s", d.Service, s.Config.Datacenter, typo)
	}
	if d.Node() != "" {
		if _, exists := st.Node(d.Node()); !exists {
			list.Addf("drain: datacenter %s has no node %q: %s", s.Config.Datacenter, d.Node(), typo)
		}
	} else if len(d.NodeMeta) > 0 {
		if _, nodes := st.Nodes(nil); !slices.ContainsFunc(nodes, d.MatchesNode) {
			list.Addf("drain: no node of datacenter %s matches NodeMeta: %s", s.Config.Datacenter, typo)
		}
	}
	if d.Zone != "" && !s.coversInstance(&catalog.Drain{Zone: d.Zone}) {
		list.Addf("drain: Zone %q has no instance in datacenter %s: %s", d.Zone, s.Config.Datacenter, typo)
	}
	switch {
	case list != nil, s.coversInstance(d):
	case d.Node() != "" && d.Service == "":
		list.Addf("drain: node %q has no service to drain: %s", d.Node(), later)
	default:
		list.Addf("drain: datacenter %s has no instance of %s: %s", s.Config.Datacenter, d.Selection(), later)
	}
	return list
}

// coversInstance reports whether d applies to a registered instance.
func (s *Ops) coversInstance(d *catalog.Drain) bool {
	for name := range s.Store.State().ServicesUnder(d) {
		if _, all := s.Store.State().CatalogService(nil, name, false); slices.ContainsFunc(all, d.Covers) {
			return true
		}
	}
	return false
}

func (s *Ops) cancel(ctx context.Context, in *rpc.DrainCancelRequest) (*rpc.DrainReply, error) {
	if err := s.authorize(ctx, in.Target); err != nil {
		return nil, err
	}
	d, err := s.endDrain(ctx, in.ID, "a drain was cancelled")
	return &rpc.DrainReply{Drain: d}, err
}

// endDrain deletes a drain and logs the message. It returns nil if no drain has the ID.
func (s *Ops) endDrain(ctx context.Context, id, message string) (d *catalog.Drain, err error) {
	err = s.Write(ctx, func(ctx context.Context) (_ uint64, err error) {
		d, err = s.Store.EndDrain(ctx, id)
		return 0, err
	})
	if d != nil {
		s.logDrain(message, d)
	}
	return d, err
}

func (s *Ops) logDrain(message string, d *catalog.Drain) {
	s.Log.Info(message, zap.String("id", d.ID), zap.String("drains", d.Selection()),
		zap.String("until", d.Until.UTC().Format(time.RFC3339)), zap.String("reason", d.Reason))
}

func (s *Ops) list(ctx context.Context, in *rpc.DrainListRequest) (*rpc.DrainListReply, error) {
	out := new(rpc.DrainListReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (uint64, error) {
		if err := v.Need(acl.Operator, "", acl.Read); err != nil {
			return 0, err
		}
		index, all := s.Store.State().Drains(ws)
		out.Drains = catalog.ActiveDrains(all, time.Now())
		return index, nil
	})
}

// drainRecheck is the longest that EndDrains sleeps while a drain exists. Drains end by the wall clock, and timers do not notice
// when that clock is adjusted.
const drainRecheck = time.Minute

// EndDrains deletes expired drains until ctx is done. It runs on the leader, and sets no timer while there are no drains.
func (s *Ops) EndDrains(ctx context.Context) {
	for warned := false; ctx.Err() == nil; {
		ws := memdb.NewWatchSet()
		_, all := s.Store.State().Drains(ws)
		if len(all) == 0 {
			_ = ws.WatchCtx(ctx) // the loop checks ctx
			continue
		}
		next := slices.MinFunc(all, func(a, b *catalog.Drain) int { return a.Until.Compare(b.Until) })
		if left := time.Until(next.Until); left > 0 {
			timed, cancel := context.WithTimeout(ctx, min(left, drainRecheck))
			_ = ws.WatchCtx(timed) // recheck after either a change or the timeout
			cancel()
			continue
		}
		_, err := s.endDrain(ctx, next.ID, "a drain has ended")
		if err != nil && sleep.For(ctx, backend.RetryMin) && !warned {
			s.Log.Warn("could not delete a drain that has ended; retrying, and agents ignore it meanwhile",
				zap.String("id", next.ID), zap.Error(err))
		}
		warned = err != nil
	}
}
