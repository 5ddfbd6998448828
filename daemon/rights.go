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

// viewFilter returns the function that maps a subscriber's token to its ACL filter, or nil if ACLs
// are disabled.
func (d *Daemon) viewFilter() view.FilterFunc {
	if !d.settings.ACL.Enabled {
		return nil
	}
	return func(ctx context.Context, secret string) (view.Filter, error) { return d.srv.NameFilter(ctx, secret) }
}

// watchRights applies ACL changes to this server's DNS answers, zone transfers and subscriptions
// until ctx is done.
func watchRights(ctx context.Context, d *Daemon) {
	reauthorize := func(ctx context.Context) {
		d.views.feed.Reauthorize(ctx)
		d.views.all.Reauthorize(ctx)
		d.views.bridges.reauthorize(ctx)
	}
	d.srv.WatchACLs(ctx, reauthorize, d.applyDNSRights)
}

// applyDNSRights filters this server's DNS answers and zone transfers by the DNS token's current
// permissions.
func (d *Daemon) applyDNSRights(ctx context.Context) {
	secret := d.tokens.DNS()
	filter, err := d.srv.NameFilter(ctx, secret)
	if errors.Is(err, fault.Denied) {
		err = d.dnsRefused()(d.settings.Node.Datacenter, view.ErrNoToken)
	}
	d.views.rights.Lock()
	defer d.views.rights.Unlock()
	if secret == d.tokens.DNS() { // otherwise the token has changed, and a later call applies it
		d.views.filtered.SetFilter(d.withSavedRights(secret, filter, err))
		d.transfers.SetRights(filter, err)
	}
}

// dnsRefused returns the callback to run when a datacenter rejects the DNS token. The callback logs
// the rejection and adds the token's accessor ID to the error that DNS clients get.
func (d *Daemon) dnsRefused() func(datacenter string, err error) error {
	return func(datacenter string, err error) error {
		accessor := d.watcher.RefusedDNS(datacenter, datacenter == d.settings.Node.Datacenter, err)
		return fmt.Errorf("%w (datacenter %s, accessor ID %s)", err, datacenter, accessor)
	}
}

// watchTokens warns about agent tokens that are invalid or about to expire, until ctx is done.
func watchTokens(ctx context.Context, d *Daemon) {
	if d.store != nil && d.store.Ready(ctx) != nil {
		return // tokens cannot be resolved until the state is loaded
	}
	d.watcher.Run(ctx)
}

// askToken returns a function that resolves a token on the servers, bypassing the agent's cache.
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
