package clustercopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"consul.internal/internal/client/consulhttp"
)

var errEntryChanged = errors.New("it has changed in the destination since the comparison: repeat the command")

// unchanged returns an error if c's entry was written or deleted in the destination after the comparison. KV entries skip this
// check, because they are written with check-and-set.
func (k Kind) unchanged(ctx context.Context, to *Cluster, c *Change) error {
	if k.path == nil || (c.to == nil && !k.overwrites) {
		return nil
	}
	var now struct{ ModifyIndex uint64 }
	_, err := to.Do(ctx, http.MethodGet, k.path(cmp.Or(c.to, c.from)), nil, &now)
	switch gone := consulhttp.Status(err).Code == http.StatusNotFound; {
	case gone && c.Action != Update:
		return nil
	case err != nil && !gone:
		return err
	case gone, c.to == nil, now.ModifyIndex != c.to.index:
		return errEntryChanged
	}
	return nil
}

// blockTwins sets an error on source entries whose names differ only in case. In the destination they would overwrite each other.
func blockTwins(entries []*entry) {
	first := map[string]*entry{}
	for _, e := range entries {
		if twin := first[e.key]; twin != nil && twin.name != e.name && strings.EqualFold(twin.name, e.name) {
			e.err = fmt.Errorf("%q and %q are one name here: rename one of them in the source", twin.name, e.name)
			twin.err = e.err
		}
		first[e.key] = e
	}
}

// holders describes the tokens and roles that link to the policy or role e, or returns "" if none do. Deleting a linked policy can
// widen their rights, because the policy may contain deny rules.
func holders(kind string, e *entry, tokensAndRoles []*entry) string {
	field := map[string]string{"policies": "Policies", "roles": "Roles"}[kind]
	var names []string
	for _, h := range tokensAndRoles {
		if slices.ContainsFunc(h.body.children(field), func(link object) bool {
			return link.text("ID") == e.id || strings.EqualFold(link.text("Name"), e.name)
		}) {
			names = append(names, h.name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of the tokens and roles here have it, such as %q", len(names), names[0])
}

// keepHeld stops pruning from deleting a policy or role that a token or role still links to. The deletion becomes a Conflict,
// unless m.Force is set.
func (m *Migration) keepHeld(ctx context.Context, p *Plan) error {
	if !m.Prune || p.Count(Extra) == 0 || (p.Kind.Name != policies().Name && p.Kind.Name != roles().Name) {
		return nil
	}
	var all []*entry
	for _, k := range []Kind{roles(), tokens()} {
		l, err := k.list(ctx, m.To)
		if err != nil {
			return err
		}
		all = append(all, l.entries...)
	}
	for _, c := range p.Changes {
		if c.Action != Extra {
			continue
		}
		switch why := holders(p.Kind.Name, c.to, all); {
		case why == "":
		case m.Force:
			c.Detail = sentences(c.Detail, why)
		default:
			c.Action, c.Detail = Conflict, why+"; copy or prune those first, or -force deletes it"
		}
	}
	return nil
}
