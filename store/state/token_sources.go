package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
)

// maxWatchedLinks is the number of policies and roles that WatchToken watches one by one. Each takes a channel in every blocking query.
const maxWatchedLinks = 4

// TokenSources are the records from which the permissions of one secret follow.
type TokenSources struct {
	token    *acl.Token    // nil if the secret is unknown
	roles    []*acl.Role   // nil for a link to a deleted role
	policies []*acl.Policy // nil for a link to a deleted policy
	block    *acl.Block
}

// Sources returns the records that decide the permissions of a secret.
func (r ACLs) Sources(secret string) TokenSources {
	s := TokenSources{token: r.TokenBySecret(secret)}
	if s.token == nil {
		return s
	}
	s.block = r.Block(s.token.AccessorID)
	addPolicies := func(links []acl.Link) {
		for _, l := range links {
			s.policies = append(s.policies, r.FindPolicy(l.ID))
		}
	}
	addPolicies(s.token.Policies)
	for _, l := range s.token.Roles {
		role := r.FindRole(l.ID)
		if s.roles = append(s.roles, role); role != nil {
			addPolicies(role.Policies)
		}
	}
	return s
}

// Same reports whether no record has been written between s and o. Records are immutable, so it compares pointers.
func (s TokenSources) Same(o TokenSources) bool {
	return s.token == o.token && s.block == o.block && slices.Equal(s.roles, o.roles) && slices.Equal(s.policies, o.policies)
}

// WatchToken watches what decides the permissions of a secret. Changes of other tokens do not fire the watch, unless the secret is unknown.
func (r ACLs) WatchToken(secret string) {
	s := ACLs{tx: r.tx}.Sources(secret)
	if s.token != nil && len(s.roles)+len(s.policies) <= maxWatchedLinks {
		r.Sources(secret)
		return
	}
	r.TokenBySecret(secret)
	r.WatchRules()
}

// WatchRules watches all policies, roles and token blocks.
func (r ACLs) WatchRules() {
	for _, table := range []string{tablePolicies, tableRoles, tableBlocks} {
		watchTable(r.tx, r.ws, table)
	}
}

// watchTable watches all rows of a table. The table's index row would not do: while it is missing, its neighbours fire the watch.
func watchTable(tx *memdb.Txn, ws memdb.WatchSet, table string) {
	it, err := tx.Get(table, primary+"_prefix", "")
	must(err)
	ws.Add(it.WatchCh())
}

// SameDatabase reports whether no restore lies between two stamps.
func (s ACLStamp) SameDatabase(o ACLStamp) bool { return s.db == o.db }
