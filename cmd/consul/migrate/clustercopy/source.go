package clustercopy

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/client/consulhttp"
)

// sourceAccess says how much of the source's data a listing shows. Consul does not flag results that
// ACLs have filtered, in older versions or for the anonymous token.
type sourceAccess struct {
	management bool // the token is a management token, or the source has no ACLs
	limited    bool // ACLs may hide entries without a sign

	// replication is the state of a secondary datacenter's copies.
	replication struct {
		Enabled, Running bool
		ReplicationType  string
		ReplicatedIndex  uint64
	}
}

func examineSource(ctx context.Context, from *Cluster) (a sourceAccess, err error) {
	meta, err := from.Do(ctx, http.MethodGet, "/v1/acl/policies", nil, nil)
	switch consulhttp.Status(err).Code {
	case http.StatusUnauthorized: // ACLs are off
		return sourceAccess{management: true}, nil
	case http.StatusForbidden, http.StatusNotFound: // 404: a version with legacy ACLs only, or a proxy
		return sourceAccess{limited: !meta.DefaultAllow}, nil
	}
	if err != nil {
		return a, err
	}
	ids, err := ownPolicies(ctx, from)
	if err != nil {
		return a, err
	}
	// Any other policy may have a rule that denies.
	readsAll := len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool { return !acl.IsBuiltin(id) })
	a.management = readsAll && slices.Contains(ids, acl.ManagementID)
	a.limited = !readsAll && !meta.DefaultAllow
	_, err = from.Do(ctx, http.MethodGet, "/v1/acl/replication", nil, &a.replication)
	return a, err
}

// ownPolicies returns the IDs of the policies of c's token, with those of its roles.
func ownPolicies(ctx context.Context, c *Cluster) (ids []string, err error) {
	var token object
	if _, err := c.Do(ctx, http.MethodGet, "/v1/acl/token/self", nil, &token); err != nil {
		if consulhttp.Status(err).Code == http.StatusForbidden { // some versions do not show the anonymous token
			return nil, nil
		}
		return nil, err
	}
	links := token.children("Policies")
	for _, link := range token.children("Roles") {
		var role object
		if _, err := c.Do(ctx, http.MethodGet, "/v1/acl/role/"+url.PathEscape(link.text("ID")), nil, &role); err != nil {
			return nil, err
		}
		links = append(links, role.children("Policies")...)
	}
	for _, link := range links {
		ids = append(ids, link.text("ID"))
	}
	return ids, nil
}

// incomplete returns why the source may lack entries of k that its primary datacenter has, or "".
func (a sourceAccess) incomplete(k Kind) string {
	switch r := a.replication; {
	case !r.Enabled || !k.replicated:
	case !r.Running || r.ReplicatedIndex == 0:
		return "the source is a secondary datacenter whose replication does not run"
	case k.Name == tokens().Name && r.ReplicationType != "tokens":
		return "the source is a secondary datacenter without token replication"
	}
	return ""
}
