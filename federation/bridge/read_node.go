package bridge

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/catalog"
)

// Doer is implemented by consulhttp.Client and by wrappers that add timeouts or retries.
type Doer interface {
	Do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error)
}

// ReadNode returns the named node with its services and checks, or nil if it does not exist.
// The filtered result reports whether ACLs hid some of its services.
func ReadNode(ctx context.Context, c Doer, name string) (n *catalog.Inventory, filtered bool, err error) {
	var node struct {
		Node     *catalog.Node
		Services map[string]*catalog.Service
	}
	meta, err := c.Do(ctx, http.MethodGet, "/v1/catalog/node/"+url.PathEscape(name), nil, &node)
	if err != nil || node.Node == nil {
		return nil, false, err
	}
	out := &catalog.Inventory{Node: node.Node}
	if _, err := c.Do(ctx, http.MethodGet, "/v1/health/node/"+url.PathEscape(name), nil, &out.Checks); err != nil {
		return nil, false, err
	}
	out.Checks = slices.DeleteFunc(out.Checks, func(c *catalog.Check) bool { return c == nil })
	for _, s := range node.Services {
		if s != nil {
			out.Services = append(out.Services, s)
		}
	}
	return out, meta.Filtered, nil
}
