package clustercopy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"consul.internal/model/configentry"
)

// Migration copies data from a Consul cluster while both clusters are in use. It records each copy in the destination, so that a
// later run does not overwrite entries that were edited in the destination since.
type Migration struct {
	From, To *Cluster
	Prune    bool // delete entries that the source does not have
	Force    bool // also replace or delete entries that have changed in the destination
	Logins   bool // copy tokens created by an ACL login, as ordinary tokens
	Catalog  bool // copy the catalog even while the destination follows a cluster of Consul

	source   sourceAccess
	primary  *Cluster // the destination's primary datacenter
	followed bool     // the destination follows a cluster of Consul
}

// Prepare examines both clusters. It must be called first.
func (m *Migration) Prepare(ctx context.Context) (err error) {
	if err := Check(ctx, m.From, m.To); err != nil {
		return err
	}
	if m.source, err = examineSource(ctx, m.From); err != nil {
		return err
	}
	m.From.limited = m.source.limited || (m.Prune && !m.source.management)

	var followed []struct{}
	var primary struct{ Datacenter string }
	for path, out := range map[string]any{"/v1/operator/federation": &followed, "/v1/operator/federation/primary": &primary} {
		_, err := m.To.Do(ctx, http.MethodGet, path, nil, out)
		if err != nil {
			return fmt.Errorf("could not read the state of the federation, which needs a management token: %w", err)
		}
	}
	m.primary, m.followed = m.To.in(primary.Datacenter), len(followed) > 0
	return nil
}

// recordAt returns the cluster that records which entries of kind k were copied. For a replicated kind that is the primary
// datacenter. The shared record keeps the migration of a secondary datacenter from recreating entries that were deleted after the
// primary's migration.
func (m *Migration) recordAt(k Kind) *Cluster {
	if k.replicated {
		return m.primary
	}
	return m.To
}

// Compare returns the plan for kind k. Entries that were changed in the destination since the last copy are marked as conflicts.
func (m *Migration) Compare(ctx context.Context, k Kind) (*Plan, error) {
	switch k.Name {
	case tokens().Name:
		k.examine = m.examineLogins
	case configEntries().Name:
		k.examine = examineConfigEntries
	case externalNodes().Name:
		k.examine = m.examineFollowed
	}
	// Read the record of copied entries before listing the destination. In the opposite order, an entry that a concurrent run
	// copies in between would be recorded but not listed, and would look deleted.
	r, err := readRecord(ctx, m.recordAt(k), k.Name)
	if err != nil {
		return nil, err
	}
	AwaitReplica(ctx, m.To, k.Name)
	p, err := Compare(ctx, k, m.From, m.To)
	if err != nil {
		return nil, err
	}
	if why := m.source.incomplete(k); m.Prune && why != "" {
		p.Changes = slices.DeleteFunc(p.Changes, func(c *Change) bool { return c.Action == Extra })
		p.Failures = append(p.Failures, "nothing is pruned, because "+why+": take the primary datacenter as the source")
	}
	m.markConflicts(p, r)
	return p, m.keepHeld(ctx, p)
}

func (m *Migration) markConflicts(p *Plan, r *record) {
	kept := map[string]bool{} // nodes with a service that is not pruned; services come before their node
	for _, c := range p.Changes {
		if !c.writes(m.Prune) {
			continue
		}
		why := conflict(c, r.get(c.identity()))
		if why == "" && c.Action == Extra && c.to.id == "" && kept[c.node()] {
			why = "one of its services is a conflict"
		}
		switch {
		case why == "":
		case m.Force:
			c.Detail = sentences(c.Detail, why)
		default:
			if c.Action == Extra && c.node() != "" {
				kept[c.node()] = true
			}
			c.Action, c.Detail = Conflict, fmt.Sprintf("%s; -force %s", why, forced(c.Action))
		}
	}
}

// conflict describes how c's entry has changed in the destination since the recorded version. It returns "" if there is no
// conflict.
func conflict(c *Change, recorded string) string {
	switch {
	case c.to == nil && recorded == "":
		return ""
	case c.to == nil:
		return "it was deleted here after the last copy"
	case recorded == "" && c.to.initial:
		return ""
	case recorded == "":
		return "it was written here, not copied"
	case recorded != c.to.version():
		return "it was changed here after the last copy"
	}
	return ""
}

func forced(a Action) string {
	switch a {
	case Create:
		return "copies it again"
	case Update:
		return "replaces it"
	}
	return "deletes it"
}

func (c *Change) identity() string { return cmp.Or(c.from, c.to).identity() }

// Record notes in the destination which entries of p now count as copied: those that Apply wrote, and those that were already
// equal. If ctx is already canceled, Record still tries for a few seconds.
func (m *Migration) Record(ctx context.Context, p *Plan) error {
	versions := map[string]string{}
	for _, c := range p.equal {
		versions[c.identity()] = c.to.version()
	}
	for _, c := range p.Changes {
		switch {
		case c.applied && c.from == nil:
			versions[c.identity()] = ""
		case c.applied:
			copied := *c.from
			copied.index = copied.written
			versions[c.identity()] = copied.version()
		}
	}
	if len(versions) == 0 {
		return nil
	}
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
	}
	if err := updateRecord(ctx, m.recordAt(p.Kind), p.Kind.Name, versions); err != nil {
		return fmt.Errorf("could not record the copied %s below %s: %w", p.Kind.Name, RecordPrefix, err)
	}
	return nil
}

// examineLogins turns login tokens into ordinary tokens if m.Logins is set. It strips AuthMethod, because only a login may set that
// field.
func (m *Migration) examineLogins(_ context.Context, _ *Cluster, l *listing) error {
	for _, e := range l.entries {
		switch {
		case !e.login:
		case m.Logins:
			e.skip, e.note = "", "it comes from a login, and becomes an ordinary token that no logout ends"
			e.body.strip("AuthMethod", "AuthMethodNamespace")
		default:
			e.skip += ", or -login-tokens copies it"
		}
	}
	return nil
}

func (m *Migration) examineFollowed(_ context.Context, _ *Cluster, l *listing) error {
	for _, e := range l.entries {
		switch {
		case !m.followed:
		case m.Catalog:
			e.note = "the copy replaces a followed entry, and gets no more changes from the source"
		default:
			e.skip = "a copy would freeze while the source is followed; -only=catalog copies it"
		}
	}
	return nil
}

func examineConfigEntries(ctx context.Context, from *Cluster, l *listing) error {
	markResolvers(l)
	return l.addLegacyIntentions(ctx, from)
}

// markResolvers adds metadata to the source's service-resolver entries so that they do not affect DNS, just as in Consul.
func markResolvers(l *listing) {
	for _, e := range l.entries {
		meta := e.body.child("Meta")
		if e.body.text("Kind") != configentry.KindServiceResolver || meta[configentry.MetaAffectsDNS] != nil {
			continue
		}
		if meta == nil {
			meta = object{}
		}
		meta[configentry.MetaAffectsDNS] = "false"
		e.body["Meta"] = map[string]any(meta)
		e.note = "its Meta gets " + configentry.MetaAffectsDNS + " = false, so that it applies to the mesh only, as in Consul"
	}
}
