package enrolops

import (
	"context"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"github.com/hashicorp/go-memdb"
)

const (
	// replicaWait is how long after a new root a server waits for replication to deliver the new secret of its DNS token. It is
	// shorter than secretOverlap, after which the other datacenters refuse the former secret.
	replicaWait = 3 * time.Second
	// replicaCheck is how often a server whose stored secret is outdated looks for a newer one.
	replicaCheck = 250 * time.Millisecond
)

// BorrowDNSToken lets this server use a peer's DNS token while its own does not exist, until ctx is done. That token is global,
// so a server that enrols while the primary datacenter is down could otherwise not answer any DNS queries. The server also uses
// the stored secret of its own token, which replication may deliver before or after the primary's reply.
func (s *Ops) BorrowDNSToken(ctx context.Context, use func(secret string)) {
	for ctx.Err() == nil {
		id, ws, borrowed := s.keeper.State(), memdb.NewWatchSet(), ""
		ws.Add(id.Changed)
		now := s.Store.State().ACLs(ws)
		now.Stamp()
		outdated := false
		if own := now.Token(id.Self.Accessors.DNS); own != nil {
			borrowed, outdated = s.ownDNSSecret(id, own)
		} else if id.Self.HoldsRoot() {
			now.TokenIndex() // adds new tokens to ws
			for _, peer := range id.Ledger.ServersOf(id.Self.Site) {
				if t := now.Token(peer.Accessors.DNS); t != nil {
					borrowed = max(borrowed, t.SecretID) // the same choice in each round
				}
			}
		}
		use(borrowed)
		if outdated {
			sleep.For(ctx, replicaCheck)
		} else {
			_ = ws.WatchCtx(ctx) // fails only when ctx is done
		}
	}
}

// ownDNSSecret returns the secret that this server uses for its DNS token, and reports whether the stored secret is outdated.
//
// It prefers the stored secret, which the server can check without the primary datacenter. But replication stops while a server has
// no leader. The server then changes to the new secret that it has fetched, which the other datacenters demand.
func (s *Ops) ownDNSSecret(id *identity.State, stored *acl.Token) (secret string, outdated bool) {
	has, _ := trust.GenerationOf(stored.AccessorID, stored.SecretID)
	if has >= id.TokenGeneration || stored.Local || s.IsPrimary() {
		return stored.SecretID, false
	}
	fetched := id.Secrets().DNS
	if generation, _ := trust.GenerationOf(stored.AccessorID, fetched); generation > has && time.Since(id.NewTokens) >= replicaWait {
		return fetched, true
	}
	return stored.SecretID, true
}

// StoredSecret returns the secret under which this server's state has its own DNS token, if secret is the one that it has fetched.
// Otherwise it returns secret. The server can check the result without the primary datacenter.
func (s *Ops) StoredSecret(secret string) string {
	id := s.keeper.State()
	if own := s.Store.State().ACLs(nil).Token(id.Self.Accessors.DNS); own != nil && secret == id.Secrets().DNS {
		return own.SecretID
	}
	return secret
}
