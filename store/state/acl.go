package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

const (
	// Each table name also serves as the key of that table's change index.
	tableTokens   = "acl-tokens"
	tablePolicies = "acl-policies"
	tableRoles    = "acl-roles"
	bySecret      = "secret"
	byExpiry      = "expiry"
	byName        = "name"
	keyACL        = "acl"           // raised by any change that affects token permissions
	keyBootstrap  = "acl-bootstrap" // raft index of the last ACL bootstrap
)

func tokenTable() table {
	return table{
		record: func() any { return new(acl.Token) },
		schema: &memdb.TableSchema{Name: tableTokens, Indexes: indexSchemas(
			newIndex(primary, true, func(t *acl.Token) (string, bool) { return idKey(t.AccessorID), true }),
			newIndex(bySecret, true, func(t *acl.Token) (string, bool) { return joinKey(t.SecretID), true }),
			newIndex(byExpiry, false, func(t *acl.Token) (string, bool) {
				if t.ExpirationTime == nil {
					return "", false
				}
				return fmt.Sprintf("%016x", max(t.ExpirationTime.Unix(), 0)), true
			}),
		)},
	}
}

func policyTable() table {
	return table{
		record: func() any { return new(acl.Policy) },
		schema: &memdb.TableSchema{Name: tablePolicies, Indexes: indexSchemas(
			newIndex(primary, true, func(p *acl.Policy) (string, bool) { return idKey(p.ID), true }),
			newIndex(byName, true, func(p *acl.Policy) (string, bool) { return idKey(p.Name), true }),
		)},
	}
}

func roleTable() table {
	return table{
		record: func() any { return new(acl.Role) },
		schema: &memdb.TableSchema{Name: tableRoles, Indexes: indexSchemas(
			newIndex(primary, true, func(r *acl.Role) (string, bool) { return idKey(r.ID), true }),
			newIndex(byName, true, func(r *acl.Role) (string, bool) { return idKey(r.Name), true }),
		)},
	}
}

// idKey returns the case-insensitive lookup key for an ID or name.
func idKey(id string) string { return joinKey(strings.ToLower(id)) }

// ACLs reads tokens, policies and roles. It implements acl.Finder.
type ACLs struct {
	tx *memdb.Txn
	ws memdb.WatchSet
	db *database
}

// ACLs returns a consistent view of the current tokens, policies and roles. Its reads are
// watched through ws, which may be nil.
func (s *State) ACLs(ws memdb.WatchSet) ACLs {
	db := s.db.Load()
	ws.Add(db.replaced)
	return ACLs{db.Txn(false), ws, db}
}

// ACLStamp identifies a version of the data that determines token permissions. Two stamps compare
// equal with == if none of that data changed between them.
type ACLStamp struct {
	db    *database // distinguishes equal indexes before and after a restore
	index uint64
}

// Stamp returns the version of the ACL data that r sees.
func (r ACLs) Stamp() ACLStamp { return ACLStamp{r.db, indexAt(r.tx, r.ws, keyACL, nil)} }

// TokenIndex returns the index of the last change to any token. Use it rather than ACLStamp to wait for a new token. Creating a
// token does not change the ACLStamp, because existing tokens keep their permissions.
func (r ACLs) TokenIndex() uint64 { return indexAt(r.tx, r.ws, tableTokens, nil) }

// Bootstrapped returns the raft index of the last ACL bootstrap, or 0 if there has been none.
func (r ACLs) Bootstrapped() uint64 {
	row, ok := first[*indexRow](r.tx, tableIndexes, primary, joinKey(keyBootstrap))
	if !ok {
		return 0
	}
	return row.Index
}

// ResetIndex returns the index that an operator must present to bootstrap ACLs, or 0 if anyone may bootstrap them. Normally this is
// the index of the last bootstrap. A former secondary datacenter was never bootstrapped, so it uses the CreateIndex of its oldest
// unexpired token that may write ACLs.
func (r ACLs) ResetIndex(now time.Time) uint64 {
	if index := r.Bootstrapped(); index > 0 {
		return index
	}
	managing := map[string]bool{} // by policy ID
	for p := range withPrefix[*acl.Policy](r.tx, tablePolicies, primary, "") {
		managing[p.ID] = p.ManagesACLs()
	}
	manages := func(p *acl.Policy) bool { return managing[p.ID] }
	var oldest uint64
	for t := range withPrefix[*acl.Token](r.tx, tableTokens, primary, "") {
		if (oldest == 0 || t.CreateIndex < oldest) && !t.Expired(now) && slices.ContainsFunc(t.Grants(r).Policies, manages) {
			oldest = t.CreateIndex
		}
	}
	return oldest
}

// Token returns the token with the given accessor ID, or nil.
func (r ACLs) Token(accessor string) *acl.Token {
	t, _ := firstWatched[*acl.Token](r.tx, r.ws, tableTokens, primary, idKey(accessor))
	return t
}

// TokenBySecret returns the token with the given secret ID, or nil.
func (r ACLs) TokenBySecret(secret string) *acl.Token {
	t, _ := firstWatched[*acl.Token](r.tx, r.ws, tableTokens, bySecret, joinKey(secret))
	return t
}

// Tokens returns the index of the last token change and all tokens, sorted by accessor ID.
func (r ACLs) Tokens() (uint64, []*acl.Token) { return allOf[*acl.Token](r, tableTokens) }

// Policies returns the index of the last policy change and all policies, sorted by ID.
func (r ACLs) Policies() (uint64, []*acl.Policy) { return allOf[*acl.Policy](r, tablePolicies) }

// Roles returns the index of the last role change and all roles, sorted by ID.
func (r ACLs) Roles() (uint64, []*acl.Role) { return allOf[*acl.Role](r, tableRoles) }

func allOf[T any](r ACLs, table string) (uint64, []T) {
	return indexAt(r.tx, r.ws, table, nil), slices.Collect(withPrefix[T](r.tx, table, primary, ""))
}

// Expired returns the accessor IDs of tokens that have expired as of now, up to the given limit.
func (r ACLs) Expired(now time.Time, most int) (accessors []string) {
	for t := range withPrefix[*acl.Token](r.tx, tableTokens, byExpiry, "") {
		if !t.Expired(now) || len(accessors) == most {
			break
		}
		accessors = append(accessors, t.AccessorID)
	}
	return accessors
}

// FindPolicy returns the policy with the given ID, or nil.
func (r ACLs) FindPolicy(id string) *acl.Policy {
	p, _ := firstWatched[*acl.Policy](r.tx, r.ws, tablePolicies, primary, idKey(id))
	return p
}

// PolicyNamed returns the policy with the given name, or nil.
func (r ACLs) PolicyNamed(name string) *acl.Policy {
	p, _ := firstWatched[*acl.Policy](r.tx, r.ws, tablePolicies, byName, idKey(name))
	return p
}

// FindRole returns the role with the given ID, or nil.
func (r ACLs) FindRole(id string) *acl.Role {
	o, _ := firstWatched[*acl.Role](r.tx, r.ws, tableRoles, primary, idKey(id))
	return o
}

// RoleNamed returns the role with the given name, or nil.
func (r ACLs) RoleNamed(name string) *acl.Role {
	o, _ := firstWatched[*acl.Role](r.tx, r.ws, tableRoles, byName, idKey(name))
	return o
}

// ACLWriter changes tokens, policies and roles in a transaction.
type ACLWriter struct{ *Txn }

func (t ACLWriter) changed(table string) {
	t.raise(keyACL)
	t.raise(table)
}

// replaceRow writes the row n. It first deletes any old row with the same primary key, whose secondary keys may differ. created and
// modified point to n's raft indexes, which replaceRow sets. The since callback returns the old row's CreateIndex.
func replaceRow[T any](t ACLWriter, table, key string, n *T, created, modified *uint64, since func(*T) uint64) {
	*created, *modified = t.index, t.index
	if old, ok := get[*T](t, table, key); ok {
		*created = since(old)
		t.remove(table, key, old)
	}
	t.put(table, key, n)
}

// deleteRow deletes a row, and reports whether it existed.
func deleteRow[T any](t ACLWriter, table, key string) bool {
	old, ok := get[*T](t, table, key)
	if ok {
		t.remove(table, key, old)
	}
	return ok
}

// Bootstrap creates the first token. A repeated bootstrap succeeds only if reset is the index of the previous bootstrap.
func (t ACLWriter) Bootstrap(token *acl.Token, reset uint64) error {
	if last, ok := get[*indexRow](t, tableIndexes, joinKey(keyBootstrap)); ok {
		if err := MayBootstrap(last.Index, reset); err != nil {
			return err
		}
	}
	if err := t.PutToken(token, false); err != nil {
		return err
	}
	// Write the index now, because the next entry in this transaction may be another bootstrap. The raise method would defer the
	// write until commit.
	t.putIndex(indexRow{Key: keyBootstrap, Index: t.index})
	return nil
}

// MayBootstrap returns an error if reset differs from needed, the required reset index. If needed is 0, any bootstrap is allowed.
func MayBootstrap(needed, reset uint64) error {
	if needed > 0 && needed != reset {
		return fault.Newf(fault.Denied, "Permission denied: ACL bootstrap no longer allowed (reset index: %d)", needed)
	}
	return nil
}

func (t ACLWriter) HasToken(accessor string) bool {
	_, ok := get[*acl.Token](t, tableTokens, idKey(accessor))
	return ok
}

// PutToken creates a token or, if update is true, replaces the token with the same accessor ID. The
// token must already be validated.
func (t ACLWriter) PutToken(in *acl.Token, update bool) error {
	key := idKey(in.AccessorID)
	_, exists := get[*acl.Token](t, tableTokens, key)
	switch {
	case exists && !update:
		return fault.Newf(fault.Conflict, "Invalid Token: AccessorID is already in use")
	case !exists && update:
		return fault.Newf(fault.NotFound, "Cannot find token %q", in.AccessorID)
	}
	if other, taken := first[*acl.Token](t.reader(tableTokens), tableTokens, bySecret, joinKey(in.SecretID)); taken &&
		idKey(other.AccessorID) != key {
		return fault.Newf(fault.Conflict, "Invalid Token: SecretID is already in use")
	}
	n := *in
	replaceRow(t, tableTokens, key, &n, &n.CreateIndex, &n.ModifyIndex, func(old *acl.Token) uint64 { return old.CreateIndex })
	// A new token does not affect existing permissions. The exception is the anonymous token, which
	// is in use even before it is stored.
	if exists || strings.EqualFold(in.AccessorID, acl.AnonymousID) {
		t.raise(keyACL)
	}
	t.raise(tableTokens)
	return nil
}

// DeleteToken deletes a token, if it exists.
func (t ACLWriter) DeleteToken(accessor string) {
	if deleteRow[acl.Token](t, tableTokens, idKey(accessor)) {
		t.changed(tableTokens)
	}
}

// PutPolicy creates or replaces a policy, which must already be validated.
func (t ACLWriter) PutPolicy(in *acl.Policy) error {
	key := idKey(in.ID)
	if other, taken := first[*acl.Policy](t.reader(tablePolicies), tablePolicies, byName, idKey(in.Name)); taken && idKey(other.ID) != key {
		return fault.Newf(fault.Conflict, "Invalid Policy: A Policy with Name %q already exists", in.Name)
	}
	n := *in
	replaceRow(t, tablePolicies, key, &n, &n.CreateIndex, &n.ModifyIndex, func(old *acl.Policy) uint64 { return old.CreateIndex })
	t.changed(tablePolicies)
	return nil
}

// DeletePolicy deletes a policy, if it exists. Remaining references to it grant nothing.
func (t ACLWriter) DeletePolicy(id string) {
	if deleteRow[acl.Policy](t, tablePolicies, idKey(id)) {
		t.changed(tablePolicies)
	}
}

// PutRole creates or replaces a role, which must already be validated.
func (t ACLWriter) PutRole(in *acl.Role) error {
	key := idKey(in.ID)
	if other, taken := first[*acl.Role](t.reader(tableRoles), tableRoles, byName, idKey(in.Name)); taken && idKey(other.ID) != key {
		return fault.Newf(fault.Conflict, "Invalid Role: A Role with Name %q already exists", in.Name)
	}
	n := *in
	replaceRow(t, tableRoles, key, &n, &n.CreateIndex, &n.ModifyIndex, func(old *acl.Role) uint64 { return old.CreateIndex })
	t.changed(tableRoles)
	return nil
}

// DeleteRole deletes a role, if it exists.
func (t ACLWriter) DeleteRole(id string) {
	if deleteRow[acl.Role](t, tableRoles, idKey(id)) {
		t.changed(tableRoles)
	}
}
