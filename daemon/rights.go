package daemon

import (
	"context"

	"consul.internal/dnsserver/rights"
	"consul.internal/view"
)

// viewFilter returns the function that maps a subscriber's token to its ACL filter, or nil if ACLs
// are disabled.
func (d *Daemon) viewFilter() view.FilterFunc {
	if !d.settings.ACL.Enabled {
		return nil
	}
	return d.srv.SubscriberFilter
}

// watchRights restricts the local datacenter's view to what the DNS token may read. Until ctx is done, it applies ACL changes to
// this server's DNS answers, zone transfers and subscriptions.
func (d *Daemon) watchRights(ctx context.Context, own *view.Local) {
	d.dnsRights = &rights.Filter{
		Datacenter: d.settings.Node.Datacenter, Token: d.localDNSToken, Authorizer: d.srv, Saved: d.savedRights,
		Refused: d.dnsRefused(), Answers: own.SetFilter, Transfers: d.transfers.SetRights,
		Loading:        func() bool { return !d.views.replayed.Load() },
		MayBeUnblocked: func(secret string) bool { return !d.store.CaughtUp() && d.srv.Blocked(secret) != nil },
	}
	reauthorize := func(ctx context.Context) {
		d.views.feed.Reauthorize(ctx)
		d.views.all.Reauthorize(ctx)
		d.views.followed.Reauthorize(ctx)
	}
	d.wg.Go(func() { d.srv.WatchACLs(ctx, reauthorize, d.dnsRights.Apply) })
}

// localDNSToken returns the secret whose rights apply to the names of this server's datacenter. Those names must outlive the primary
// datacenter (G2), so a new secret counts only when it is in the server's state.
func (d *Daemon) localDNSToken() string {
	if d.keeper == nil {
		return d.tokens.DNS()
	}
	return d.srv.Enrolment.StoredSecret(d.tokens.DNS())
}

// dnsRefused returns the callback to run when a datacenter rejects the DNS token.
func (d *Daemon) dnsRefused() func(datacenter string, err error) error {
	report := d.watcher.OnRefusedDNS(d.settings.Node.Datacenter)
	return func(datacenter string, err error) error {
		if d.mayHaveNewSecret(datacenter) {
			d.keeper.TokenRefused()
		}
		return report(datacenter, err)
	}
}

// mayHaveNewSecret reports whether a datacenter may refuse the DNS token because a new root has replaced its secret. A client agent's
// token is local, and an exchange cannot repair a token that the operator has set.
func (d *Daemon) mayHaveNewSecret(datacenter string) bool {
	switch {
	case d.keeper == nil:
		return false
	case d.settings.Server.Enabled:
		return true
	}
	return datacenter == d.settings.Node.Datacenter && d.tokens.DNS() == d.keeper.State().Secrets().DNS
}

// watchTokens warns about agent tokens that are invalid or about to expire, until ctx is done.
func watchTokens(ctx context.Context, d *Daemon) {
	if d.store != nil && d.store.Ready(ctx) != nil {
		return // tokens cannot be resolved until the state is loaded
	}
	d.watcher.Run(ctx)
}
