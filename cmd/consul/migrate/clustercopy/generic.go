package clustercopy

import (
	"context"
	"encoding/json"
	"net/http"

	"consul.internal/generic"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/snapfile"
)

// GenericKinds returns the Kinds that migrate and restore the objects of generic kinds.
func GenericKinds(kinds []generic.Kind) (all []Kind) {
	for _, g := range kinds {
		r := resource{name: g.Name, listPath: g.Path(), path: g.Path(), idField: "Name", describe: describeObject}
		k := r.kind()
		k.replicated, k.overwrites = !g.Local, true
		k.ordered = true // so that a write that hit a storage limit is retried after the deletions
		k.list = func(ctx context.Context, c *Cluster) (*listing, error) {
			l, err := r.list(ctx, c)
			if consulhttp.Status(err).Code == http.StatusNotFound { // Consul, or an earlier release
				return &listing{absent: true}, nil
			}
			return l, err
		}
		k.put = func(ctx context.Context, to *Cluster, e, _ *entry) error {
			return to.write(ctx, http.MethodPut, r.pathOf(e), json.RawMessage(e.body.text("Value")))
		}
		all = append(all, k)
	}
	return all
}

// describeObject names e, and replaces its Value with a JSON string so that the value is compared exactly. The usual comparison
// treats a zero field as absent, but in a generic object the two may mean different things.
func describeObject(_ *Cluster, e *entry) {
	name := e.body.text("Name")
	text, _ := json.Marshal(e.body["Value"]) // cannot fail: it was decoded from JSON
	e.id, e.key, e.name, e.body["Value"] = name, name, name, string(text)
}

func (a *Archive) addObject(rec snapfile.Record) error {
	var o generic.Object
	if err := rec.Decode(&o); err != nil {
		return err
	}
	return addRow(a, o.Kind, rec, func(_ *generic.Object, e *entry) { describeObject(nil, e) })
}
