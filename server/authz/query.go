package authz

import (
	"fmt"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/query"
)

// hiddenToken replaces a prepared query's token for callers that may not see it.
const hiddenToken = "<hidden>"

// hasRules reports whether ACL query rules apply to q. Anyone who knows the ID of an unnamed query
// may read it, but an unnamed template matches all names and is therefore subject to rules.
func hasRules(q *query.Query) bool { return q.Name != "" || q.IsTemplate() }

// Query returns an error if a query's definition may not be accessed.
func (v *Filter) Query(q *query.Query, want acl.Access) error {
	if !hasRules(q) {
		return nil
	}
	return v.Need(acl.Query, q.Name, want)
}

// Listed reports whether q should appear in query listings. Unnamed queries are listed only for
// tokens with acl:write.
func (v *Filter) Listed(q *query.Query) bool {
	if !hasRules(q) {
		return v.Allowed(acl.ACL, "", acl.Write)
	}
	return v.MayRead(acl.Query, q.Name)
}

// Redacted returns q with its token hidden, unless the caller has acl:write.
func (v *Filter) Redacted(q *query.Query) *query.Query {
	if q.Token == "" || v.Allowed(acl.ACL, "", acl.Write) {
		return q
	}
	c := *q
	c.Token = hiddenToken
	return &c
}

// ChangeQuery returns an error unless the token may write both the old and the new definition. Either may be nil.
func (v ChangeAuthorizer) ChangeQuery(old, next *query.Query) error {
	if next != nil {
		if err := v.writeQuery(next); err != nil {
			return err
		}
		if next.Token == hiddenToken {
			return fault.Newf(fault.Invalid, "Token is %q, the placeholder for a hidden token: give the token itself, or none", hiddenToken)
		}
	}
	if old == nil {
		return nil
	}
	return v.writeQuery(old)
}

// writeQuery returns an error unless the token may write q. ACL rules cannot match an unnamed query, so writing one requires
// session:write for its session, or query:write for any name.
func (v ChangeAuthorizer) writeQuery(q *query.Query) error {
	if hasRules(q) {
		return v.Need(acl.Query, q.Name, acl.Write)
	}
	_, session := v.State.Sessions().Get(nil, q.Session)
	if session != nil && v.Allowed(acl.Session, CanonicalNode(v.State, session.Node), acl.Write) {
		return nil
	}
	if err := v.NeedAny(acl.Query, acl.Write); err != nil {
		return fmt.Errorf("%w (a query without a name needs that right for some name, or a Session that the token may write)", err)
	}
	return nil
}
