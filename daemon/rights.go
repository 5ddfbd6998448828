package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/view"
)

// viewFilter returns what decides which names a subscriber may read; nil without access
// control.
func (d *Daemon) viewFilter() view.FilterFunc {
	if !d.settings.ACL.Enabled {
		return nil
	}
	return func(ctx context.Context, secret string) (view.Filter, error) { return d.srv.NameFilter(ctx, secret) }
}

// watchRights applies changes of ACLs to this server's DNS answers, its zone transfers
// and the names that it pushes, until ctx ends.
func watchRights(ctx context.Context, d *Daemon) {
	reauthorize := func(ctx context.Context) {
		d.views.feed.Reauthorize(ctx)
		d.views.all.Reauthorize(ctx)
		d.views.bridges.reauthorize(ctx)
	}
	d.srv.WatchACLs(ctx, reauthorize, d.applyDNSRights)
}

// applyDNSRights gives this server's DNS answers and zone transfers the present rights of its
// DNS token.
func (d *Daemon) applyDNSRights(ctx context.Context) {
	secret := d.tokens.DNS()
	filter, err := d.srv.NameFilter(ctx, secret)
	if errors.Is(err, fault.Denied) {
		err = d.dnsRefused()(d.settings.Node.Datacenter, view.ErrNoToken)
	}
	d.views.rights.Lock()
	defer d.views.rights.Unlock()
	if secret == d.tokens.DNS() { // else the call for the newer token decides
		d.views.filtered.SetFilter(filter, err)
		d.transfers.SetRights(filter, err)
	}
}

// dnsRefused returns a callback for datacenters that reject the DNS token: it logs
// that, and names the token in the error that DNS clients get.
func (d *Daemon) dnsRefused() func(datacenter string, err error) error {
	return func(datacenter string, err error) error {
		accessor := d.watcher.RefusedDNS(datacenter, datacenter == d.settings.Node.Datacenter, err)
		return fmt.Errorf("%w (datacenter %s, accessor ID %s)", err, datacenter, accessor)
	}
}

// watchTokens logs warnings about tokens of this agent that are invalid or expire soon,
// until ctx ends.
func watchTokens(ctx context.Context, d *Daemon) {
	if d.store != nil && d.store.Ready(ctx) != nil {
		return // tokens are missing until the state is loaded
	}
	d.watcher.Run(ctx)
}

// askToken resolves a token at the servers, past the agent's cache.
func (d *Daemon) askToken() acl.Ask {
	return func(ctx context.Context, secret string) (*acl.Resolved, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // longer than an election
		defer cancel()
		out, err := rpc.Call(ctx, d.caller, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}})
		if err != nil {
			return nil, err
		}
		return &out.Resolved, nil
	}
}
