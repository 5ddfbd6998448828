package daemon

import (
	"context"

	"consul.internal/view"
)

// remoteCaller forwards calls to the router. It is for components that are created before the
// router exists.
type remoteCaller struct{ d *Daemon }

// names lets server.Server look up remote services in the views, which are created after it.
type names struct{ d *Daemon }

func (e remoteCaller) Call(ctx context.Context, method string, in, out any) error {
	return e.d.router.Call(ctx, method, in, out)
}

func (n names) Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error) {
	return n.d.views.source.Service(ctx, datacenter, name)
}

func (n names) Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
	return n.d.views.source.Endpoints(ctx, datacenter, service)
}

func (n names) State(ctx context.Context, datacenter string) (view.State, error) {
	return n.d.views.source.State(ctx, datacenter)
}

func (n names) Token() string { return n.d.tokens.DNS() }
