package authz

import (
	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/query"
)

// hiddenToken replaces a prepared query's token for callers that may not see it.
const hiddenToken = "<hidden>"

// hasRules reports whether ACL query rules apply to q. An unnamed query is open to anyone who
// knows its ID, but an unnamed template matches all names and is therefore subject to rules.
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

// ChangeQuery returns an error unless the token has query:write for both the old and the new
// definition. Either may be nil.
func (v *Filter) ChangeQuery(old, next *query.Query) error {
	if next != nil {
		if err := v.Query(next, acl.Write); err != nil {
			return err
		}
		if next.Token == hiddenToken {
			return fault.Newf(fault.Invalid, "Token is %q, the placeholder for a hidden token: give the token itself, or none", hiddenToken)
		}
	}
	if old == nil {
		return nil
	}
	return v.Query(old, acl.Write)
}
