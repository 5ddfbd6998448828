// Package watchrights detects watch results that are incomplete because of ACL filtering.
package watchrights

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/internal/client/watch"
)

// Check detects a watch result that ACLs have filtered. It returns a watch.CutError if the token has lost access to an item of the
// previous result, or may read none of the items that q selects.
//
// Check cannot rely on the X-Consul-Results-Filtered-By-ACLs header. The header is never sent for the anonymous token, and always
// sent for a token that is deliberately limited to some of the items.
func Check(ctx context.Context, client *api.Client, q *watch.Query, last, value any) error {
	if events, _ := value.([]*api.UserEvent); len(events) > 0 {
		return nil // earlier events are expected to be missing from a new result
	}
	var doubted []acl.Permission
	now := shown(value)
	for p := range shown(last) {
		if !now[p] {
			doubted = append(doubted, p)
		}
	}
	if len(doubted) == 0 && len(now) > 0 {
		return nil
	}
	opts := (&api.WriteOptions{Datacenter: q.Datacenter, Token: q.Token}).WithContext(ctx)
	for part := range slices.Chunk(append(needs(q), doubted...), acl.MaxQuestion) {
		var lacks []acl.Permission
		_, err := client.Raw().Write("/v1/internal/acl/lacks", acl.Question{Permissions: part, Stale: q.Stale}, &lacks, opts)
		switch {
		case unsupported(err):
			return nil
		case err != nil:
			return fmt.Errorf("could not check whether ACLs cut the answer: %w", err)
		case len(lacks) > 0 && lacks[0].Valid():
			return &watch.CutError{Lacks: lacks[0].String()}
		}
	}
	return nil
}

// unsupported reports whether err means that the permission check is permanently unavailable,
// because the agent or server is an older release or the endpoint is blocked. The watch must then
// continue without the check.
func unsupported(err error) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code < http.StatusInternalServerError &&
		status.Code != http.StatusTooManyRequests && !strings.Contains(status.Body, "ACL not found")
}

func read(r acl.Resource, name string, scope acl.Scope) acl.Permission {
	return acl.Permission{Resource: r, Name: name, Access: acl.Read, Scope: scope}
}

// needs returns the minimum permissions that q needs to return a non-empty result.
func needs(q *watch.Query) []acl.Permission {
	anyNode := read(acl.Node, "", acl.AnyName)
	switch {
	case q.Type == "key", q.Certificates(): // ACLs deny these queries instead of filtering their results
		return nil
	case q.Type == "keyprefix":
		return []acl.Permission{read(acl.Key, strings.TrimPrefix(q.Prefix, "/"), acl.AnyName)}
	case q.Type == "event" && q.Name == "":
		return []acl.Permission{read(acl.Event, "", acl.AnyName)}
	case q.Type == "event":
		return []acl.Permission{read(acl.Event, q.Name, acl.OneName)}
	case q.Type == "services":
		return []acl.Permission{read(acl.Service, "", acl.AnyName), anyNode}
	case q.Service != "":
		return []acl.Permission{read(acl.Service, q.Service, acl.OneName), anyNode}
	}
	return []acl.Permission{anyNode}
}

// shown returns the permissions needed to read the items in a result.
func shown(value any) map[acl.Permission]bool {
	out := map[acl.Permission]bool{}
	add := func(r acl.Resource, name string) {
		if name != "" {
			out[read(r, name, acl.OneName)] = true
		}
	}
	switch items := value.(type) {
	case api.KVPairs:
		for _, pair := range items {
			add(acl.Key, pair.Key)
		}
	case map[string][]string:
		for name := range items {
			add(acl.Service, name)
		}
	case []*api.Node:
		for _, n := range items {
			add(acl.Node, n.Node)
		}
	case []*api.ServiceEntry:
		for _, e := range items {
			add(acl.Node, e.Node.Node)
		}
	case api.HealthChecks:
		for _, c := range items {
			add(acl.Node, c.Node)
			add(acl.Service, c.ServiceName)
		}
	}
	return out
}
