package clustercopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/dnszone"
)

// Kind describes how to list, write and delete one category of data, such as policies or keys.
type Kind struct {
	Name string
	// list reads all entries, in the order in which they can be written.
	list func(context.Context, *Cluster) (*listing, error)
	// examine marks the entries of the source that must not be copied. It may be nil.
	examine func(context.Context, *Cluster, *listing) error
	// put writes an entry. old is nil if the destination lacks it.
	put    func(ctx context.Context, to *Cluster, e, old *entry) error
	remove func(ctx context.Context, to *Cluster, e *entry) error
	// path returns the URL path for reading one entry. Apply uses it to detect changes made since the comparison. It may be nil.
	path func(*entry) string
	// overwrites is set if creating an entry silently replaces an existing entry with the same name.
	overwrites bool
	// putMany writes several entries atomically. It may be nil.
	putMany func(context.Context, *Cluster, []*Change) error
	// ordered forces sequential writes, for entries that depend on each other or are matched by
	// creation order.
	ordered bool
	// replicated is set if secondary datacenters replicate the entries from the primary datacenter.
	replicated bool
}

// Kinds returns all kinds in dependency order: each depends only on earlier ones.
func Kinds() []Kind {
	return []Kind{policies(), roles(), authMethods(), bindingRules(), tokens(), configEntries(), queries(), externalNodes(), keys()}
}

// entry is one item read from a cluster, such as a policy, a service or a key.
type entry struct {
	key     string // matches the entry across clusters; may be a secret
	name    string // display name
	id      string // cluster-specific ID used in API requests
	node    string // case-folded node name; catalog entries only
	body    object
	value   []byte        // KV entries only, instead of body
	batch   dnszone.Batch // DNS zones only: the write that restores the zone
	mark    dnszone.Mark  // DNS zones only: the zone's SOA serial and when it last changed
	flags   uint64
	index   uint64 // the entry's ModifyIndex
	written uint64 // ModifyIndex of a KV entry's copy after it is written; 0 if unknown
	session string // the session that holds a KV entry

	note    string // tells the user how the copy behaves differently from the original
	login   bool   // a token that is skipped only because it comes from a login
	initial bool   // every new cluster has the entry in this form

	skip   string // why the entry is not meant to be copied
	noCopy bool   // set together with skip: also delete any existing copy in the destination
	err    error  // why it could not be read
	locked string // why it must not be replaced or deleted
}

// listing is the result of reading all entries of one kind from a cluster.
type listing struct {
	entries []*entry
	partial bool            // some entries were hidden by ACLs or unreadable
	off     bool            // ACLs are disabled in the cluster
	absent  bool            // an older version lacks the endpoint, or a proxy hides it
	agents  map[string]bool // case-folded names of nodes that run an agent

	failures []string // read failures that were not caused by ACLs
}

// get reads the list at path into out. An unsupported or disabled feature counts as an empty list.
func (l *listing) get(ctx context.Context, c *Cluster, path string, out any) error {
	meta, err := c.Do(ctx, http.MethodGet, path, nil, out)
	l.partial = l.partial || meta.Filtered
	switch status := consulhttp.Status(err); {
	case status.Code == http.StatusUnauthorized && strings.Contains(status.Text, "ACL support disabled"):
		l.off = true
		return nil
	case status.Code == http.StatusNotFound && meta.Index > 0: // an empty KV listing
		return nil
	case status.Code == http.StatusNotFound && (strings.HasPrefix(path, "/v1/acl/") || strings.HasPrefix(path, "/v1/config/")):
		l.absent = true
		return nil
	case status.Code == http.StatusForbidden:
		return fmt.Errorf("%w: use a management token of that cluster", err)
	}
	return err
}

// Action is what a migration does with an entry.
type Action string

const (
	Create   Action = "create"
	Update   Action = "update"
	Extra    Action = "only here" // only in the destination; deleted when pruning
	Remove   Action = "remove"    // an existing copy of an entry that must not be copied; deleted even without pruning
	Skip     Action = "skip"      // deliberately not copied, such as a login token
	Blocked  Action = "blocked"   // should be copied, but cannot be
	Conflict Action = "conflict"  // changed in the destination since the last copy; left alone
)

// Change describes an entry that differs between the clusters. Its exported fields contain no secrets.
type Change struct {
	Action Action
	Name   string
	Detail string // the fields that differ, or the reason
	Err    error  // set by Apply

	from, to *entry
	applied  bool
}

// writes reports whether Apply performs c.
func (c *Change) writes(prune bool) bool {
	if c.Action == Extra {
		return prune
	}
	return c.Action == Create || c.Action == Update || c.Action == Remove
}

// sentences joins the non-empty texts with semicolons.
func sentences(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(s string) bool { return s == "" }), "; ")
}

// Plan lists the changes needed to migrate one Kind.
type Plan struct {
	Kind    Kind
	Total   int // number of entries in the source
	Changes []*Change
	Partial bool // the source's token does not see all entries
	// Failures describes problems that do not belong to a single Change.
	Failures []string

	equal []*Change // entries that are equal in both clusters
}

// Count returns the number of changes with one of the actions.
func (p *Plan) Count(actions ...Action) (n int) {
	for _, c := range p.Changes {
		if slices.Contains(actions, c.Action) {
			n++
		}
	}
	return n
}

// ExtraIDs returns the IDs of the entries that pruning deletes.
func (p *Plan) ExtraIDs() (ids []string) {
	for _, c := range p.Changes {
		if c.Action == Extra {
			ids = append(ids, c.to.id)
		}
	}
	return ids
}

// Compare reads all entries of kind k from both clusters and returns their differences as a Plan.
func Compare(ctx context.Context, k Kind, from, to *Cluster) (*Plan, error) {
	source, err := k.list(ctx, from)
	if err != nil || source.off {
		return &Plan{Kind: k}, err
	}
	if k.examine != nil {
		if err := k.examine(ctx, from, source); err != nil {
			return nil, err
		}
	}
	if k.overwrites {
		blockTwins(source.entries)
	}
	dest, err := k.list(ctx, to)
	switch {
	case err != nil:
		return nil, err
	case dest.off && len(source.entries) > 0:
		return nil, errors.New("the destination has no ACLs: enable them there, or leave this kind out with -only")
	case dest.partial:
		return nil, errors.New("the destination hides entries from its token: use a management token of that cluster")
	}
	p := &Plan{Kind: k, Total: len(source.entries), Partial: source.partial || from.limited, Failures: source.failures}
	rest := make(map[string]*entry, len(dest.entries))
	for _, e := range dest.entries {
		rest[e.key] = e
	}
	for _, e := range source.entries {
		e.err = cmp.Or(e.err, e.body.scope().Check())
		if dest.agents[e.node] {
			e.err = errors.New("an agent of the destination has this node name: register the service at that agent")
		}
		if action, detail := decide(e, rest[e.key]); action != "" {
			p.Changes = append(p.Changes, &Change{Action: action, Name: e.name, Detail: detail, from: e, to: rest[e.key]})
		} else {
			p.equal = append(p.equal, &Change{from: e, to: rest[e.key]})
		}
		if old := rest[e.key]; e.noCopy && old != nil && old.locked == "" && old.err == nil {
			p.Changes = append(p.Changes, &Change{Action: Remove, Name: e.name, Detail: "a copy would outlive the key's session", to: old})
		}
		delete(rest, e.key)
	}
	complete := !p.Partial && !source.absent && len(source.failures) == 0
	for _, e := range slices.Backward(dest.entries) {
		removable := e.skip == "" && e.locked == "" && e.err == nil
		if rest[e.key] != nil && complete && removable {
			p.Changes = append(p.Changes, &Change{Action: Extra, Name: e.name, to: e})
		}
	}
	return p, nil
}

// decide returns the action for source entry e, or "" if none is needed, and an explanation. old is
// the destination's entry, or nil.
func decide(e, old *entry) (Action, string) {
	switch {
	case e.skip != "":
		return Skip, e.skip
	case e.err != nil:
		return Blocked, e.err.Error()
	case old == nil:
		return Create, e.note
	case old.err != nil:
		return Blocked, old.err.Error()
	}
	var fields []string
	if e.body != nil {
		fields = e.body.differing(old.body)
	}
	if !bytes.Equal(e.value, old.value) {
		fields = append(fields, "Value")
	}
	if e.flags != old.flags {
		fields = append(fields, "Flags")
	}
	if len(fields) == 0 {
		return "", ""
	}
	if why := cmp.Or(old.locked, old.skip); why != "" {
		return Blocked, "in the destination " + why
	}
	return Update, sentences(strings.Join(fields, ", "), e.note)
}

// Apply creates, updates and removes entries in the destination and, if prune is true, deletes extra ones.
// Per-entry failures are recorded in Change.Err. progress is called, never concurrently, with the
// number of changes completed so far.
func (p *Plan) Apply(ctx context.Context, to *Cluster, prune bool, progress func(done int)) error {
	todo := slices.DeleteFunc(slices.Clone(p.Changes), func(c *Change) bool { return !c.writes(prune) })
	limit := workers
	if p.Kind.ordered {
		limit = 1
	}
	var mu sync.Mutex
	for done := 0; ; {
		err := each(ctx, limit, p.batches(todo), func(ctx context.Context, batch []*Change) error {
			n, err := p.applyBatch(ctx, to, batch)
			mu.Lock()
			defer mu.Unlock()
			done += n
			progress(done)
			return err
		})
		before := len(todo)
		todo = slices.DeleteFunc(todo, func(c *Change) bool { return c.Err == nil })
		if err != nil || !p.Kind.ordered || len(todo) == before {
			// Retry only ordered kinds, whose entries may depend on entries that are written later. Stop when a pass makes no
			// progress.
			return err
		}
	}
}

func (c *Change) node() string { return cmp.Or(c.from, c.to).node }

// batches splits todo into groups that either fit in one request, or belong to one node and so
// must be written in order.
func (p *Plan) batches(todo []*Change) (out [][]*Change) {
	// A transaction is limited to 512 KiB of JSON, and in older versions to 64 operations.
	const maxOps, maxBytes = 64, 256 << 10
	for len(todo) > 0 {
		n, size := 0, 0
		for ; p.Kind.putMany != nil && n < min(len(todo), maxOps) && todo[n].from != nil; n++ {
			if size += len(todo[n].from.key) + len(todo[n].from.value); size > maxBytes {
				break
			}
		}
		n = max(n, 1)
		for n < len(todo) && todo[0].node() != "" && todo[n].node() == todo[0].node() {
			n++
		}
		out, todo = append(out, todo[:n]), todo[n:]
	}
	return out
}

// applyBatch applies a batch of changes and returns how many succeeded.
func (p *Plan) applyBatch(ctx context.Context, to *Cluster, batch []*Change) (done int, err error) {
	if len(batch) > 1 && p.Kind.putMany != nil {
		if err := p.Kind.putMany(ctx, to, batch); err == nil {
			for _, c := range batch {
				c.applied = true
			}
			return len(batch), nil
		} else if Fatal(err) {
			return 0, err
		}
	}
	for _, c := range batch {
		switch c.Err = p.Kind.unchanged(ctx, to, c); {
		case c.Err != nil:
		case c.Action == Extra || c.Action == Remove:
			c.Err = p.Kind.remove(ctx, to, c.to)
		default:
			c.Err = withoutSecrets(p.Kind.put(ctx, to, c.from, c.to), c.from.body)
		}
		if Fatal(c.Err) {
			return done, c.Err
		}
		if c.Err == nil {
			c.applied = true
			done++
		}
	}
	return done, nil
}

// withoutSecrets returns err with any secrets from body redacted from its message.
func withoutSecrets(err error, body object) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, secret := range []string{body.text("SecretID"), body.text("Token"), body.child("Config").text("ServiceAccountJWT")} {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "hidden")
		}
	}
	if Fatal(err) {
		return unusable{errors.New(text)}
	}
	return errors.New(text)
}
