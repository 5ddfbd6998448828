package server

import (
	"context"
	"net/netip"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/store/state"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

const (
	// virtualPause is the pause between two attempts to enable virtual addresses.
	virtualPause = 2 * time.Second
	// maxManual is the maximum number of manually assigned virtual addresses per service.
	maxManual = 64
)

// changeVirtual applies c through raft. Any change, even an empty one, enables virtual addresses.
func (s *Server) changeVirtual(ctx context.Context, c *fsm.ChangeVirtual) (out state.ManualResult, err error) {
	if err := s.CheckMesh(); err != nil {
		return out, err
	}
	err = s.Write(ctx, func(ctx context.Context) (uint64, error) {
		result, index, err := store.Apply(ctx, s.Store, fsm.TypeVirtual, c)
		out, _ = result.(state.ManualResult)
		return index, err
	})
	return out, err
}

// prepareVirtual turns virtual addresses on before the first registration that needs one. If that
// fails, EnableVirtual does it later.
func (s *Server) prepareVirtual(ctx context.Context) {
	if on, _ := s.Store.State().Virtual(nil); !on {
		_, _ = s.changeVirtual(ctx, new(fsm.ChangeVirtual))
	}
}

// EnableVirtual runs on the leader and enables virtual addresses if a mesh service lacks one, as in the data of
// an early release. Otherwise it writes nothing.
func (s *Server) EnableVirtual(ctx context.Context) {
	for logged := false; ctx.Err() == nil && s.CheckMesh() == nil; {
		ws := memdb.NewWatchSet()
		if _, needed := s.Store.State().Virtual(ws); !needed {
			_ = ws.WatchCtx(ctx) // keep watching: a restore may disable virtual addresses again
			continue
		}
		if _, err := s.changeVirtual(ctx, new(fsm.ChangeVirtual)); err != nil && sleep.For(ctx, virtualPause) && !logged {
			logged = true
			s.Log.Warn("could not assign virtual addresses to the services of the mesh; "+
				"retrying, and built-in proxies refuse connections meanwhile", zap.Error(err))
		}
	}
}

func (s *Server) catalogAssignVirtual(ctx context.Context, in *rpc.AssignVirtualRequest) (*rpc.AssignVirtualReply, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	if err := s.AuthorizeWrite(ctx, in.Target, acl.Mesh, ""); err != nil {
		return nil, err
	}
	if len(in.Addresses) > maxManual {
		return nil, fault.Newf(fault.Invalid,
			"a service can have at most %d manual virtual addresses, not %d", maxManual, len(in.Addresses))
	}
	for _, text := range in.Addresses {
		if a, err := netip.ParseAddr(text); err != nil || !a.Is4() {
			return nil, fault.Newf(fault.Invalid, "%q is not a valid IPv4 address", text)
		}
	}
	out, err := s.changeVirtual(ctx, &fsm.ChangeVirtual{Service: in.Service, Manual: in.Addresses})
	return (*rpc.AssignVirtualReply)(&out), err
}
