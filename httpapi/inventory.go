package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// inventoryHandlers serves /v1/internal/ui, which is used by third-party web interfaces.
type inventoryHandlers struct{ *edge.Base }

// inventoryRoutes returns the routes under /v1/internal/ui, applying operatorRead to the routes
// that require operator:read.
func inventoryRoutes(b *edge.Base, operatorRead func(edge.Handler) edge.Handler) []edge.Route {
	a := inventoryHandlers{b}
	return []edge.Route{
		edge.Get("/v1/internal/ui/catalog-overview", operatorRead(a.overview)),
		edge.Get("/v1/internal/ui/node/", a.node),
		edge.Get("/v1/internal/ui/nodes", a.nodes),
		edge.Get("/v1/internal/ui/services", a.services),
	}
}

// read reads a node or a page, and sets the response's headers. It also returns the request.
func (a inventoryHandlers) read(w http.ResponseWriter, r *http.Request, node string,
	page *rpc.InventoryPage) (*rpc.NodeRequest, *rpc.InventoryReply, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, nil, err
	}
	in := rpc.NodeRequest{ReadOptions: opts, Node: node, Page: page}
	out, err := edge.Read(w, r, a.Caller, rpc.CatalogInventory, new(in))
	if err != nil {
		return nil, nil, err
	}
	w.Header().Del("X-Consul-Effective-Consistency") // Consul omits this header here
	return &in, out, nil
}

// present gives nodes the form in which the API shows them.
func (a inventoryHandlers) present(nodes []*catalog.Inventory) []*catalog.Inventory {
	t := a.Translator()
	for _, i := range nodes {
		for k, svc := range i.Services {
			i.Services[k] = t.Service(svc, i.Node)
		}
		i.Node, i.Services, i.Checks = t.Node(i.Node), edge.List(i.Services), edge.List(i.Checks)
	}
	return nodes
}

func (a inventoryHandlers) nodes(w http.ResponseWriter, r *http.Request) (any, error) {
	return readPages(a, w, r, rpc.InventoryPage{}, func(out *rpc.InventoryReply, after string) []*catalog.Inventory {
		return a.present(unpagedNodes(out.Nodes, after))
	})
}

func (a inventoryHandlers) node(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	_, out, err := a.read(w, r, name, nil)
	switch {
	case err != nil:
		return nil, err
	case len(out.Nodes) == 0:
		return nil, edge.Failed(http.StatusNotFound, "")
	}
	return a.present(out.Nodes)[0], nil
}

func (a inventoryHandlers) services(w http.ResponseWriter, r *http.Request) (any, error) {
	return readPages(a, w, r, rpc.InventoryPage{Services: true}, func(out *rpc.InventoryReply, after string) []*summary.Tally {
		page := out.Services
		if len(out.Nodes) > 0 {
			page = unpagedServices(out.Nodes, after)
		}
		for _, t := range page {
			t.Tags, t.ExternalSources = edge.List(t.Tags), edge.List(t.ExternalSources)
		}
		return page
	})
}

// overview returns health counts for all nodes, and for instances and checks grouped by name.
func (a inventoryHandlers) overview(_ http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	opts.MinIndex = 0
	out, err := rpc.Call(r.Context(), a.Caller, rpc.CatalogOverview, &rpc.OverviewRequest{ReadOptions: opts})
	if err != nil {
		return nil, edge.Remote(err)
	}
	return out.Overview, nil
}
