package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/preview"
	"consul.internal/rpc"
)

// previewRoutes returns the routes that show what a change would do. node is the agent's node name.
func previewRoutes(b *edge.Base, node string) []edge.Route {
	change := func(_ http.ResponseWriter, r *http.Request) (any, error) {
		in := &rpc.PreviewRequest{Target: edge.Target(r)}
		if err := decodeChange(r, &in.Change, node); err != nil {
			return nil, err
		}
		out, err := rpc.Call(r.Context(), b.Caller, rpc.ChangePreview, in)
		if err != nil {
			return nil, err
		}
		out.Names = edge.List(out.Names)
		return out, nil
	}
	users := func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return rpc.Call(r.Context(), b.Caller, rpc.ACLTokenUsers, &rpc.TokenUsersRequest{Target: edge.Target(r)})
	}
	return []edge.Route{edge.Put(preview.Path, change).Takes(edge.Own[preview.Change](fields.RefuseZero)), edge.Get("/v1/internal/acl/users", users)}
}

func decodeChange(r *http.Request, c *preview.Change, node string) error {
	if err := edge.Decode(r, c); err != nil {
		return err
	}
	for i := range c.Deregister {
		c.Deregister[i].Node = cmp.Or(c.Deregister[i].Node, node)
	}
	if c.Maintenance != nil {
		c.Maintenance.Node = cmp.Or(c.Maintenance.Node, node)
	}
	switch {
	case c.Entry != nil && c.Entry.Put != nil:
		return edge.DecodeFailed(c.Entry.Put.CheckShape())
	case c.Query != nil && c.Query.Put != nil:
		return edge.DecodeFailed(c.Query.Put.CheckShape())
	}
	return nil
}
