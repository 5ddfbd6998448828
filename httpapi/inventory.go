package httpapi

import (
	"maps"
	"net/http"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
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

// read returns a node with its services and checks, or all nodes if node is "".
func (a inventoryHandlers) read(w http.ResponseWriter, r *http.Request, node string) ([]*catalog.Inventory, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read(w, r, a.Caller, rpc.CatalogInventory, &rpc.NodeRequest{ReadOptions: opts, Node: node})
	if err != nil {
		return nil, err
	}
	w.Header().Del("X-Consul-Effective-Consistency") // Consul omits this header here
	t := a.Translator()
	for _, i := range out.Nodes {
		for k, svc := range i.Services {
			i.Services[k] = t.Service(svc, i.Node)
		}
		i.Node, i.Services, i.Checks = t.Node(i.Node), edge.List(i.Services), edge.List(i.Checks)
	}
	return edge.List(out.Nodes), nil
}

func (a inventoryHandlers) nodes(w http.ResponseWriter, r *http.Request) (any, error) {
	return a.read(w, r, "")
}

func (a inventoryHandlers) node(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	all, err := a.read(w, r, name)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, edge.Failed(http.StatusNotFound, "")
	}
	return all[0], nil
}

// serviceSummary aggregates all instances of a service.
type serviceSummary struct {
	Kind                 string
	Name                 string
	Datacenter           string
	Tags                 []string
	Nodes                []string
	ExternalSources      []string
	InstanceCount        int
	ChecksPassing        int
	ChecksWarning        int
	ChecksCritical       int
	GatewayConfig        struct{}
	TransparentProxy     bool
	ConnectNative        bool
	ConnectedWithProxy   bool
	ConnectedWithGateway bool
}

func (a inventoryHandlers) services(w http.ResponseWriter, r *http.Request) (any, error) {
	all, err := a.read(w, r, "")
	if err != nil {
		return nil, err
	}
	return cpu.Compute(r.Context(), cpu.SizeOf(all), func() ([]*serviceSummary, error) { return summarize(all), nil })
}

// summarize returns the services of the nodes, sorted by name.
func summarize(all []*catalog.Inventory) []*serviceSummary {
	byName, proxied := map[string]*serviceSummary{}, map[string]bool{}
	for _, i := range all {
		for _, svc := range i.Services {
			one := byName[svc.Name]
			if one == nil {
				one = &serviceSummary{
					Kind: svc.Kind, Name: svc.Name, Datacenter: i.Datacenter, Tags: []string{}, ExternalSources: []string{},
				}
				byName[svc.Name] = one
			}
			one.InstanceCount++
			one.ConnectNative = one.ConnectNative || svc.Connect.Native
			one.Tags = append(one.Tags, svc.Tags...)
			one.Nodes = append(one.Nodes, i.Name)
			if source := svc.Meta["external-source"]; source != "" {
				one.ExternalSources = append(one.ExternalSources, source)
			}
			if to := svc.Proxy.DestinationServiceName; to != "" {
				proxied[to] = true
			}
			for _, c := range checksFor(i, svc.ID) {
				count(&one.ChecksPassing, &one.ChecksWarning, &one.ChecksCritical, c.Status)
			}
		}
	}
	out := make([]*serviceSummary, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		one := byName[name]
		one.ConnectedWithProxy = proxied[name]
		for _, list := range []*[]string{&one.Tags, &one.Nodes, &one.ExternalSources} {
			slices.Sort(*list)
			*list = slices.Compact(*list)
		}
		out = append(out, one)
	}
	return out
}

func count(passing, warning, critical *int, s catalog.Status) {
	switch s {
	case catalog.Passing:
		*passing++
	case catalog.Warning:
		*warning++
	default:
		*critical++
	}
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

// checksFor returns the node-level checks plus the checks of the given service.
func checksFor(i *catalog.Inventory, serviceID string) []*catalog.Check {
	var out []*catalog.Check
	for _, c := range i.Checks {
		if c.ServiceID == "" || c.ServiceID == serviceID {
			out = append(out, c)
		}
	}
	return out
}
