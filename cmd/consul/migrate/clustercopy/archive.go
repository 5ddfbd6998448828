package clustercopy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/snapfile"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/kv"
	"consul.internal/model/promotion"
	"consul.internal/model/query"
)

// Archive holds the entries of a snapshot that a Restore can bring back.
type Archive struct {
	Index     uint64
	ClusterID string

	origin  string                        // ID of the cluster that created the data, if it was since restored into another cluster
	missing promotion.Kinds               // the kinds that a secondary datacenter had never replicated from its primary
	entries map[string][]*entry           // keyed by kind name
	held    map[*entry]string             // entries that a restore must not write, replace or delete, with the reason
	zones   map[string][]*dnszone.Patch   // the parts of each DNS zone
	nodes   map[string]*catalog.Inventory // keyed by folded name
}

// ReadArchive verifies and reads a snapshot. It keeps the keys for which wanted is true.
func ReadArchive(r io.Reader, wanted func(key string) bool) (*Archive, error) {
	a := &Archive{entries: map[string][]*entry{}, held: map[*entry]string{}, zones: map[string][]*dnszone.Patch{}}
	a.nodes = map[string]*catalog.Inventory{}
	meta, err := snapfile.Stream(r, func(state io.Reader) error {
		head, err := snapfile.Records(state, func(rec snapfile.Record) error { return a.add(rec, wanted) })
		a.ClusterID = head.ClusterID
		return err
	})
	a.Index = meta.Index
	a.tidyLinks()
	return a, err
}

// SameCluster reports whether a and b come from the same cluster. A cluster that was rebuilt from a backup counts as the same.
func (a *Archive) SameCluster(b *Archive) bool {
	return a.ClusterID == b.ClusterID || cmp.Or(a.origin, a.ClusterID) == cmp.Or(b.origin, b.ClusterID)
}

// lacks reports whether the archive is missing the given kind (one of RestoreKinds), because it comes from a secondary datacenter
// that never replicated the kind. Tokens never count as missing, since local tokens need no replication.
func (a *Archive) lacks(kind string) bool {
	stored := map[string]promotion.Kind{
		"policies": promotion.Policy, "roles": promotion.Role, "config-entries": promotion.ConfigEntry, zonesKind: promotion.Zone,
	}
	id, replicated := stored[kind]
	return replicated && a.missing.Has(id)
}

func (a *Archive) add(rec snapfile.Record, wanted func(string) bool) error {
	switch rec.Table {
	case "cluster":
		var c struct {
			Origin  string
			Replica promotion.Replica
		}
		err := rec.Decode(&c)
		a.origin, a.missing = c.Origin, c.Replica.Missing
		return err
	case "keys":
		var k kv.Entry
		if err := rec.Decode(&k); err != nil || !wanted(k.Key) {
			return err
		}
		e := &entry{key: k.Key, name: k.Key, value: k.Value, flags: k.Flags, index: k.ModifyIndex}
		a.entries["keys"] = append(a.entries["keys"], e)
		if k.Session != "" {
			a.held[e] = "a session holds its lock"
		}
	case snapfile.TableZones:
		return a.addZonePart(rec)
	case "nodes", "services", "checks":
		return a.addCatalogRow(rec)
	case "acl-policies":
		return addRow(a, "policies", rec, func(p *acl.Policy, e *entry) {
			if !acl.IsBuiltin(p.ID) {
				e.id, e.name = p.ID, p.Name
			}
		})
	case "acl-roles":
		return addRow(a, "roles", rec, func(r *acl.Role, e *entry) { e.id, e.name = r.ID, r.Name })
	case "acl-auth-methods":
		return addRow(a, "auth-methods", rec, func(m *acl.AuthMethod, e *entry) { e.id, e.name = m.Name, m.Name })
	case "acl-binding-rules":
		return addRow(a, "binding-rules", rec, func(b *acl.BindingRule, e *entry) {
			e.id, e.name = b.ID, strings.TrimSpace(b.AuthMethod+" "+cmp.Or(b.Description, b.ID))
		})
	case "acl-tokens":
		return addRow(a, "tokens", rec, a.describeToken)
	case "config-entries":
		return addRow(a, "config-entries", rec, describeConfigEntry)
	case "queries":
		return addRow(a, "queries", rec, func(q *query.Query, e *entry) {
			e.id, e.name = q.ID, cmp.Or(q.Name, "(without a name, for "+q.Service.Service+")")
			if q.Session != "" {
				a.held[e] = "it belongs to a session: its program creates it again"
			}
		})
	}
	return nil
}

// addRow decodes rec as a T and adds it to the archive in its HTTP API form. describe sets the entry's ID and name; an entry
// without an ID is ignored.
func addRow[T any](a *Archive, kind string, rec snapfile.Record, describe func(*T, *entry)) error {
	row, e := new(T), new(entry)
	if err := rec.Decode(row); err != nil {
		return err
	}
	text, err := json.Marshal(row)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	if err := dec.Decode(&e.body); err != nil {
		return err
	}
	e.index = e.body.number("ModifyIndex")
	e.body.strip()
	if describe(row, e); e.id != "" {
		e.key = strings.ToLower(e.id)
		a.entries[kind] = append(a.entries[kind], e)
	}
	return nil
}

func (a *Archive) describeToken(t *acl.Token, e *entry) {
	e.id, e.name = t.AccessorID, strings.TrimSpace(t.AccessorID+" "+t.Description)
	e.body.strip("CreateTime")
	switch {
	case t.AuthMethod != "":
		a.held[e] = "it comes from a login: its program logs in again"
	case t.Expired(time.Now()):
		a.held[e] = "it has expired"
	}
}

func describeConfigEntry(c *configentry.Entry, e *entry) {
	if c.Kind == configentry.KindBoundAPIGateway { // derived from other entries
		return
	}
	e.id, e.name = c.Kind+"/"+url.PathEscape(c.Name), c.Kind+"/"+c.Name
	for _, source := range e.body.strip("Status").children("Sources") {
		source.strip("Precedence")
	}
}

// tidyLinks reduces the policy and role links of each token and role to IDs, and drops links to deleted entries. Stored records may
// contain dangling links and outdated names, but the servers reject both in a write.
func (a *Archive) tidyLinks() {
	exists := map[string]bool{acl.ManagementID: true, acl.ReadOnlyID: true}
	for _, e := range slices.Concat(a.entries["policies"], a.entries["roles"]) {
		exists[e.id] = true
	}
	for _, e := range slices.Concat(a.entries["roles"], a.entries["tokens"]) {
		for _, field := range []string{"Policies", "Roles"} {
			var links []any
			for _, link := range e.body.children(field) {
				if id := link.text("ID"); exists[id] {
					links = append(links, map[string]any{"ID": id})
				}
			}
			e.body[field] = links
		}
	}
}
