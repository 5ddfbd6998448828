package backend

import (
	"context"
	"errors"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// Forward sends a write to the primary datacenter. All such writes must go through Forward: it rejects tokens that the local
// datacenter has blocked, and the primary does not know about those blocks.
func Forward[In, Out any](ctx context.Context, s *Backend, m rpc.Method[In, Out], in *In) (*Out, error) {
	there := *in // copy, because the router may retry the original request
	request, ok := any(&there).(rpc.Forwardable)
	if !ok {
		return nil, fault.Newf(fault.Invalid, "bug: the request of %s does not embed rpc.ForwardFlag; please report this", m.Name)
	}
	token, again := rpc.Readdress(request, s.Primary())
	if again {
		return nil, fault.Newf(fault.Invalid, "ACLs, config entries and DNS zones of datacenter %q are stored in %q: "+
			`set the same primary_datacenter on all servers; after a promotion, repeat the write or see "consul federation status"`,
			s.Config.Datacenter, s.Primary())
	}
	if err := s.RefuseBlocked(ctx, token); err != nil {
		return nil, err
	}
	out, err := rpc.Call(ctx, s.Remote, m, &there)
	if errors.Is(err, fault.NoRoute) {
		err = fault.Because(fault.PrimaryUnreachable, err)
	}
	return out, err
}

// primaryWrite wraps the handler of a write that the primary datacenter performs. Just after startup, the write waits until the
// remote datacenters have been asked whether a new primary was promoted. If the primary changes during the write, the wrapper
// returns an error, because the new primary may have missed the write.
func primaryWrite[In, Out any](s *Backend, m rpc.Method[In, Out], write Handler[In, Out]) Handler[In, Out] {
	return func(ctx context.Context, in *In) (*Out, error) {
		s.guard.AwaitFirstExchange(ctx)
		was := s.IsPrimary()
		if !was && m.Where == rpc.InPrimary {
			return Forward(ctx, s, m, in)
		}
		out, err := write(ctx, in)
		if err == nil && was && !s.IsPrimary() {
			return nil, fault.Newf(fault.Conflict,
				"datacenter %s became the primary during the write, and may not have received it: check the data, and repeat the write", s.Primary())
		}
		return out, err
	}
}
