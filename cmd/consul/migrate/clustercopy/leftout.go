package clustercopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/configentry"
)

// ownKind is a kind of entry that this product has and Consul does not. A migration reports such entries but does not copy them.
type ownKind struct {
	name, path string
	beside     string // name of the migrated Kind that these entries belong with, or ""
	remedy     string
}

func ownKinds() []ownKind {
	const restore = "save a snapshot of the source, and run here: consul snapshot restore -other-cluster -only=dns-zones FILE"
	return []ownKind{
		{zonesKind, "/v1/dns/zones", "", restore},
		{"tsig-keys", "/v1/dns/keys", "", "create it with \"consul dns key create\", and give its clients the new secret"},
		{"traffic-policies", "/v1/config/" + configentry.KindTrafficPolicy, configEntries().Name, "write it with \"consul config write\""},
		{"client-networks", "/v1/config/" + configentry.KindClientNetworks, configEntries().Name, "write it with \"consul config write\""},
		{"blocked-tokens", "/v1/acl/blocks", tokens().Name, "the token's copy is valid here until you run \"consul acl token block\""},
		{"drains", "/v1/drains", "", "start it with \"consul drain\""},
	}
}

// LeftOut reports the source entries that a migration does not copy, because Consul lacks their kind. It returns one plan per kind,
// in which entries missing from the destination are Blocked. A non-nil list of kinds limits the report to entries that belong with
// those kinds (see ownKind.beside).
func (m *Migration) LeftOut(ctx context.Context, only []Kind) (plans []*Plan, err error) {
	for _, k := range ownKinds() {
		if only != nil && !slices.ContainsFunc(only, func(o Kind) bool { return o.Name == k.beside }) {
			continue
		}
		p, err := m.compareNames(ctx, k)
		if Fatal(err) {
			return nil, err
		}
		if err != nil {
			p.Failures = append(p.Failures, "could not check whether the source has any: "+err.Error())
		}
		if len(p.Changes)+len(p.Failures) > 0 {
			plans = append(plans, p)
		}
	}
	return plans, nil
}

func (m *Migration) compareNames(ctx context.Context, k ownKind) (*Plan, error) {
	p := &Plan{Kind: Kind{Name: k.name}}
	source, err := k.names(ctx, m.From)
	if err != nil || len(source) == 0 {
		return p, err
	}
	here, err := k.names(ctx, m.To)
	if err != nil {
		return p, err
	}
	p.Total = len(source)
	for _, name := range slices.Sorted(maps.Keys(source)) {
		c := &Change{Name: name, Action: Blocked, Detail: "this kind is not copied; " + k.remedy}
		switch records, exists := here[name]; {
		case exists && records < source[name]:
			c.Detail = fmt.Sprintf("it has %d of %d records here, and %s", records, source[name], c.Detail)
		case exists:
			c.Action, c.Detail = Skip, "it exists here, and is not compared"
		}
		p.Changes = append(p.Changes, c)
	}
	return p, nil
}

// names returns the names of c's entries of this kind. Each DNS zone maps to its number of records. The result is nil if c does not
// support the kind.
func (k ownKind) names(ctx context.Context, c *Cluster) (map[string]int, error) {
	var entries []struct {
		Name, AccessorID string
		Records          int
		drainScope
	}
	if _, err := c.Do(ctx, http.MethodGet, k.path, nil, &entries); Fatal(err) || consulhttp.Status(err).Code == http.StatusForbidden {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	names := map[string]int{}
	for _, e := range entries {
		names[cmp.Or(e.Name, e.AccessorID, e.drainScope.String())] = e.Records
	}
	return names, nil
}

// drainScope is what a drain applies to. Drains are matched by scope, because their IDs differ between clusters.
type drainScope struct {
	Zone, Service string
	NodeMeta      map[string]string
}

func (d drainScope) String() string {
	var parts []string
	if d.Service != "" {
		parts = append(parts, "service "+d.Service)
	}
	if d.Zone != "" {
		parts = append(parts, "availability zone "+d.Zone)
	}
	for _, key := range slices.Sorted(maps.Keys(d.NodeMeta)) {
		parts = append(parts, key+"="+d.NodeMeta[key])
	}
	return cmp.Or(strings.Join(parts, ", "), "the datacenter")
}
