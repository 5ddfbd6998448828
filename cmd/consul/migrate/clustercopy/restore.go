package clustercopy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"consul.internal/acl"
	"consul.internal/internal/client/consulhttp"
)

// Restore plans how to roll selected kinds back to their state in an archive. Unlike a Migration, it matches entries by ID and
// preserves their IDs.
type Restore struct {
	Saved, Present *Archive // the archive to restore, and a fresh snapshot of To
	To             *Cluster
	Prune          bool // the plans will be applied with pruning
	Force          bool // bring back deleted tokens
}

// RestoreKinds returns the kinds that a Restore can bring back, in dependency order.
func RestoreKinds() []Kind {
	return []Kind{
		byID("policies", "/v1/acl/policy"), byID("roles", "/v1/acl/role"), createdApart("auth-methods", "/v1/acl/auth-method"),
		byID("binding-rules", "/v1/acl/binding-rule"), createdApart("tokens", "/v1/acl/token"),
		{
			Name: "config-entries", ordered: true, overwrites: true, remove: configEntries().remove, path: configEntries().path,
			put: func(ctx context.Context, to *Cluster, e, _ *entry) error {
				return to.write(ctx, http.MethodPut, "/v1/config?restore", e.body)
			},
		},
		byID("queries", "/v1/query"),
		{Name: externalKind, put: putExternal, remove: externalNodes().remove},
		{Name: zonesKind, ordered: true, put: restoreZone, remove: pruneZone},
		{Name: "keys", put: restoreKey, putMany: restoreKeys, remove: pruneKey},
	}
}

// byID returns a Kind that writes each entry to path/ID, whether or not the entry exists. The Kind is ordered, so that a write that
// failed on a name clash is retried after the clashing entry is deleted.
func byID(name, path string) Kind {
	k := Kind{Name: name, ordered: true,
		put: func(ctx context.Context, to *Cluster, e, old *entry) error {
			err := to.write(ctx, http.MethodPut, path+"/"+url.PathEscape(e.id)+"?restore", e.body)
			if old == nil && strings.Contains(consulhttp.Status(err).Text, e.id) {
				// Replace the error text, which may reveal a prepared query's secret ID.
				return errors.New("the cluster cannot create it under its ID: check that all agents run a supported release")
			}
			return err
		},
		remove: func(ctx context.Context, to *Cluster, e *entry) error {
			err := to.write(ctx, http.MethodDelete, path+"/"+url.PathEscape(e.id), nil)
			if consulhttp.Status(err).Code == http.StatusNotFound { // deleting an auth method also deletes its binding rules
				return nil
			}
			return err
		},
	}
	if name != "queries" { // reading a single query returns a different JSON shape
		k.path = func(e *entry) string { return path + "/" + url.PathEscape(e.id) }
	}
	return k
}

// createdApart is like byID, but creates missing entries through the regular create endpoint. That endpoint must accept a
// caller-chosen ID.
func createdApart(name, path string) Kind {
	k := byID(name, path)
	update := k.put
	k.ordered = false
	k.put = func(ctx context.Context, to *Cluster, e, old *entry) error {
		if old == nil {
			return to.create(ctx, http.MethodPut, path, e.body)
		}
		return update(ctx, to, e, old)
	}
	return k
}

var errKeyChanged = errors.New("it was written or locked after the comparison")

// keyError replaces the 409 error of a failed KV transaction with its likely causes. Other errors are returned unchanged.
func keyError(err error) error {
	if consulhttp.Status(err).Code == http.StatusConflict {
		return fmt.Errorf("%w, or the token may not write it", errKeyChanged)
	}
	return err
}

func restoreKeys(ctx context.Context, to *Cluster, batch []*Change) error {
	if slices.ContainsFunc(batch, func(c *Change) bool { return !utf8.ValidString(c.from.key) }) {
		return errors.ErrUnsupported // Apply then writes the keys one by one
	}
	return putKeys(ctx, to, batch)
}

func restoreKey(ctx context.Context, to *Cluster, e, old *entry) error {
	if utf8.ValidString(e.key) {
		return keyError(putKey(ctx, to, e, old))
	}
	return keyByPath(ctx, to, http.MethodPut, e, casIndex(old))
}

func pruneKey(ctx context.Context, to *Cluster, e *entry) error {
	if utf8.ValidString(e.key) {
		return keyError(removeKey(ctx, to, e))
	}
	return keyByPath(ctx, to, http.MethodDelete, &entry{key: e.key}, e.index)
}

// keyByPath writes or deletes a key through /v1/kv. It is for key names that are not valid UTF-8, which a JSON transaction cannot
// carry.
func keyByPath(ctx context.Context, to *Cluster, method string, e *entry, index uint64) error {
	var done bool
	_, err := to.Do(ctx, method, fmt.Sprintf("%s?flags=%d&cas=%d", keyPath(e.key), e.flags, index), e.value, &done)
	if err == nil && !done {
		return errKeyChanged
	}
	return err
}

// Compare returns the plan for k, which is one of RestoreKinds.
func (r *Restore) Compare(ctx context.Context, k Kind) (*Plan, error) {
	compare := r.compareEntries
	switch k.Name {
	case externalKind:
		compare = r.compareExternal
	case zonesKind:
		compare = r.compareZones
	}
	p, err := compare(ctx, k)
	if err != nil || !r.Prune || !r.Saved.lacks(k.Name) {
		return p, err
	}
	for _, c := range p.Changes {
		if c.Action == Extra {
			c.Action, c.Detail = Skip, "the archive is of a secondary datacenter that had not copied this kind: use one of the primary"
		}
	}
	return p, nil
}

func (r *Restore) compareEntries(ctx context.Context, k Kind) (*Plan, error) {
	saved := new(Cluster)
	k.list = func(_ context.Context, c *Cluster) (*listing, error) {
		if c == saved {
			return &listing{entries: r.Saved.entries[k.Name]}, nil
		}
		return &listing{entries: r.Present.entries[k.Name]}, nil
	}
	p, err := Compare(ctx, k, saved, r.To)
	if err != nil {
		return nil, err
	}
	needed := r.neededByToken()
	global := func(e *entry) bool { return e.body["Local"] != true && e.id != acl.AnonymousID }
	hasGlobal := slices.ContainsFunc(r.Saved.entries["tokens"], global)
	for _, c := range p.Changes {
		switch {
		case c.Action == Extra && !r.Prune:
		case r.Present.held[c.to] != "":
			c.Action, c.Detail = Skip, r.Present.held[c.to]
		case r.Saved.held[c.from] != "":
			c.Action, c.Detail = Skip, "in the archive "+r.Saved.held[c.from]
		case c.to != nil && needed[c.to.id]:
			c.Action, c.Detail = Skip, "this command's token needs it: use another management token"
		case k.Name == "tokens" && c.Action == Extra && c.to.id == acl.AnonymousID:
			c.Action, c.Detail = Skip, "the anonymous token cannot be deleted"
		case k.Name == "tokens" && c.Action == Extra && global(c.to) && !hasGlobal:
			c.Action, c.Detail = Skip, "the archive has no global tokens, as in a secondary without token replication"
		case k.Name == "tokens" && c.Action == Create && !r.Force:
			c.Action, c.Detail = Skip, "it was deleted, perhaps to revoke it; -force brings it back"
		case c.Action == Update && changesRights(k.Name, c):
			c.Detail = sentences(c.Detail, "the archive's rights return, including any that were withdrawn since")
		case k.Name == "auth-methods" && c.Action == Extra:
			c.Detail = "its binding rules and the tokens of its logins go with it"
		case c.Action == Extra && (k.Name == "policies" || k.Name == "roles"):
			c.Detail = holders(k.Name, c.to, slices.Concat(r.Present.entries["roles"], r.Present.entries["tokens"]))
		}
	}
	if !r.Prune {
		blockTakenNames(p)
	}
	return p, nil
}

// changesRights reports whether an update changes what an ACL object grants, or to whom. Even a removal can widen the rights, because
// a policy can deny.
func changesRights(kind string, c *Change) bool {
	isACL := slices.Contains([]string{"policies", "roles", "auth-methods", "binding-rules", "tokens"}, kind)
	return isACL && slices.ContainsFunc(c.from.body.differing(c.to.body), func(field string) bool {
		return !slices.Contains([]string{"Name", "DisplayName", "Description"}, field)
	})
}

// neededByToken returns the IDs of this command's ACL token and of the roles and policies that grant its rights.
func (r *Restore) neededByToken() map[string]bool {
	needed := map[string]bool{}
	follow := func(e *entry) {
		for _, link := range slices.Concat(e.body.children("Policies"), e.body.children("Roles")) {
			needed[link.text("ID")] = true
		}
	}
	for _, e := range r.Present.entries["tokens"] {
		if e.body.text("SecretID") != r.To.Client.Token {
			continue
		}
		if follow(e); needed[acl.ManagementID] { // the management policy never changes, so only the token needs protection
			return map[string]bool{e.id: true}
		}
		needed[e.id] = true
	}
	for _, e := range r.Present.entries["roles"] {
		if needed[e.id] {
			follow(e)
		}
	}
	return needed
}

// blockTakenNames blocks the restore of a policy, role or query if a newer entry with another ID has taken its name.
func blockTakenNames(p *Plan) {
	if !slices.Contains([]string{"policies", "roles", "queries"}, p.Kind.Name) {
		return
	}
	taken := map[string]bool{}
	for _, c := range p.Changes {
		if c.Action == Extra && c.to.body.text("Name") != "" {
			taken[strings.ToLower(c.to.body.text("Name"))] = true
		}
	}
	for _, c := range p.Changes {
		if (c.Action == Create || c.Action == Update) && taken[strings.ToLower(c.from.body.text("Name"))] {
			c.Action, c.Detail = Blocked, "a newer entry has its name: rename that one, or delete it with -prune"
		}
	}
}
