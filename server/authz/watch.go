package authz

import (
	"cmp"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
)

// WatchRights adds to ws the local records that decide the permissions of a token. Call it before the token is resolved. ws may be nil.
func (r *Authorizer) WatchRights(ws memdb.WatchSet, secret string) {
	if ws == nil || !r.cfg.Enabled {
		return
	}
	secret = cmp.Or(secret, acl.AnonymousSecret)
	st := r.store.State()
	if r.asksPrimary() && !r.ReplicatesTokens() && st.ACLs(nil).TokenBySecret(secret) == nil {
		st.ACLs(ws).WatchRules() // the token will never be stored here, and local tokens would fire a watch for its secret
		return
	}
	st.ACLs(ws).WatchToken(secret)
}

// ReplicatesTokens reports whether this datacenter replicates global tokens while it is a secondary.
func (r *Authorizer) ReplicatesTokens() bool {
	p := r.store.State().Promotion(nil)
	return r.cfg.TokenReplication || (p != nil && p.WasPrimary)
}
