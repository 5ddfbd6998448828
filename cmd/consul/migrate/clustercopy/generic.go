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
		if g.Managed {
			continue
		}
		r := resource{name: g.Name, listPath: g.Path(), path: g.Path(), idField: "Name", describe: describeObject}
		k := r.kind()
		k.replicated, k.overwrites = !g.Local, true
		k.ordered = true // Ordered kinds retry failed writes, so a write that hit a storage limit can succeed after the deletions.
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

// describeObject sets e's ID, key and name. It also encodes e's Value as a JSON string to force an exact comparison. The usual
// comparison treats a zero field as absent, which may be wrong for a generic object.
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
