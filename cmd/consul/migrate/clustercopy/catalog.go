package clustercopy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"consul.internal/federation/bridge"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/catalog"
)

// externalNodes returns the Kind for agentless nodes, along with their services and checks. It excludes entries written by the
// bridge to a followed Consul cluster.
func externalNodes() Kind {
	return Kind{Name: "catalog", list: listExternal, put: putExternal, remove: func(ctx context.Context, to *Cluster, e *entry) error {
		return to.write(ctx, http.MethodPut, "/v1/catalog/deregister", object{"Node": e.body["Node"], "ServiceID": e.id})
	}}
}

func listExternal(ctx context.Context, c *Cluster) (*listing, error) {
	var nodes []catalog.Node
	var checks []struct{ Node, CheckID string }
	l := new(listing)
	if err := l.get(ctx, c, "/v1/catalog/nodes", &nodes); err != nil {
		return nil, err
	}
	if err := l.get(ctx, c, "/v1/health/state/any", &checks); err != nil {
		return nil, err
	}
	l.agents = map[string]bool{}
	for _, check := range checks {
		if check.CheckID == catalog.SerfHealth {
			l.agents[catalog.Fold(check.Node)] = true
		}
	}
	var external []int
	for i, n := range nodes {
		if !l.agents[catalog.Fold(n.Name)] && !bridged(&n) {
			external = append(external, i)
		}
	}
	found := make([][]*entry, len(nodes))
	var unread atomic.Bool
	err := each(ctx, workers, external, func(ctx context.Context, i int) error {
		reader := &scopeReader{Cluster: c}
		n, filtered, err := bridge.ReadNode(ctx, reader, nodes[i].Name)
		if filtered {
			err = errors.New("ACLs hide some of the node's services from the token: use a management token")
		} else if n != nil && slices.ContainsFunc(n.Checks, func(c *catalog.Check) bool { return c.Definition.HasPlaceholder() }) {
			err = errHidden
		}
		switch {
		case Fatal(err):
			return err
		case err != nil:
			unread.Store(true)
			found[i] = []*entry{{key: catalog.Fold(nodes[i].Name), name: nodes[i].Name, err: err}}
		case n != nil:
			found[i] = entriesOf(n)
			for _, e := range found[i] {
				e.err = cmp.Or(reader.reply.Node.Check(), reader.reply.Services[e.id].Check())
			}
		}
		return nil
	})
	l.entries = slices.Concat(found...)
	l.partial = l.partial || unread.Load()
	return l, err
}

// scopeReader keeps the scopes of a node and its services while bridge.ReadNode reads them, because the catalog's types lack those fields.
type scopeReader struct {
	*Cluster
	reply struct {
		Node     Scope
		Services map[string]Scope // by ID
	}
}

func (r *scopeReader) Do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error) {
	var text json.RawMessage
	meta, err := r.Cluster.Do(ctx, method, path, in, &text)
	if err != nil {
		return meta, err
	}
	_ = json.Unmarshal(text, &r.reply) // the list of checks has another shape, and changes nothing
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	return meta, dec.Decode(out)
}

// bridged reports whether the bridge to a followed Consul cluster has written n.
func bridged(n *catalog.Node) bool {
	return n.Meta[catalog.MetaFollowed] != "" || n.Meta[catalog.MetaPublished] != ""
}

// entriesOf returns one entry for node n, followed by one for each of its services.
func entriesOf(n *catalog.Inventory) []*entry {
	checks := map[string][]catalog.Check{}
	slices.SortFunc(n.Checks, func(a, b *catalog.Check) int { return cmp.Compare(a.CheckID, b.CheckID) })
	for _, c := range n.Checks {
		c.CreateIndex, c.ModifyIndex, c.ServiceName, c.ServiceTags, c.Type = 0, 0, "", nil, cmp.Or(c.Type, c.Definition.Type())
		if !c.Status.Valid() {
			c.Status = catalog.Critical
		}
		checks[catalog.Fold(c.ServiceID)] = append(checks[catalog.Fold(c.ServiceID)], *c)
	}
	node := catalog.Fold(n.Name)
	out := []*entry{{key: node, node: node, name: n.Name, body: asJSON(object{
		"ID": n.ID, "Node": n.Name, "Address": n.Address, "TaggedAddresses": n.TaggedAddresses,
		"NodeMeta": n.Meta, "Locality": n.Locality, "Checks": checks[""],
	})}}
	slices.SortFunc(n.Services, func(a, b *catalog.Service) int { return cmp.Compare(a.ID, b.ID) })
	for _, s := range slices.DeleteFunc(n.Services, (*catalog.Service).Followed) {
		s.CreateIndex, s.ModifyIndex, s.Weights = 0, 0, cmp.Or(s.Weights, catalog.DefaultWeights)
		// each cluster assigns its own virtual IPs
		maps.DeleteFunc(s.TaggedAddresses,
			func(tag string, _ catalog.ServiceAddress) bool { return strings.HasPrefix(tag, "consul-virtual") })
		out = append(out,
			&entry{key: node + "\x00" + catalog.Fold(s.ID), node: node, name: n.Name + "/" + s.ID, id: s.ID, body: asJSON(object{
				"Node": n.Name, "Address": n.Address, "SkipNodeUpdate": true, "Service": s, "Checks": checks[catalog.Fold(s.ID)],
			})})
	}
	return out
}

// asJSON converts an object's typed values to generic JSON values by encoding and decoding it. That
// cannot fail, because the values came from JSON.
func asJSON(typed object) (out object) {
	text, _ := json.Marshal(typed)
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	_ = dec.Decode(&out)
	return out
}

func putExternal(ctx context.Context, to *Cluster, e, old *entry) error {
	if err := to.write(ctx, http.MethodPut, "/v1/catalog/register", e.body); err != nil || old == nil {
		return err
	}
	for _, c := range old.body.children("Checks") {
		id := c.text("CheckID")
		if !slices.ContainsFunc(e.body.children("Checks"), func(o object) bool { return catalog.EqualFold(o.text("CheckID"), id) }) {
			if err := to.write(ctx, http.MethodPut, "/v1/catalog/deregister", object{"Node": e.body["Node"], "CheckID": id}); err != nil {
				return err
			}
		}
	}
	return nil
}
