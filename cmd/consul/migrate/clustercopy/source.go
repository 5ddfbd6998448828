package clustercopy

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/client/consulhttp"
)

// sourceAccess describes how much of the source's data this command can see. The responses alone do not tell: Consul does not flag
// ACL-filtered results in older versions, nor for the anonymous token.
type sourceAccess struct {
	management bool // the token is a management token, or the source has no ACLs
	limited    bool // ACLs may silently filter responses

	// replication is the source's ACL replication status, if the source is a secondary datacenter.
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
	// Only built-in policies are known to read everything; a custom policy may contain a deny rule.
	readsAll := len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool { return !acl.IsBuiltin(id) })
	a.management = readsAll && slices.Contains(ids, acl.ManagementID)
	a.limited = !readsAll && !meta.DefaultAllow
	_, err = from.Do(ctx, http.MethodGet, "/v1/acl/replication", nil, &a.replication)
	return a, err
}

// ownPolicies returns the IDs of the policies that are linked to c's token, directly or through its roles.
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

// incomplete explains why the source, as a secondary datacenter, may be missing entries of kind k. It returns "" if there is no
// such reason.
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
