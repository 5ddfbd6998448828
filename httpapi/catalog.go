package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/internal/shape"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/extcheck"
	"consul.internal/rpc"
)

// catalogAPI serves /v1/catalog.
type catalogAPI struct{ *Server }

// registration is the body of /v1/catalog/register.
type registration struct {
	ID              string
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	NodeMeta        map[string]string
	Locality        *catalog.Locality
	SkipNodeUpdate  bool
	Service         *catalogService
	Check           *catalog.Check
	Checks          []*catalog.Check
}

// registrationFields describes a registration with all that clients send.
type registrationFields struct {
	registration
	catalogRequest
	Locality catalog.Locality `unknown:"warn"`
	Service  struct {
		edge.ServiceFields
		Name fields.Unused // see catalogService
	}
	Check  edge.CheckFields
	Checks []edge.CheckFields

	// A node that was read from the catalog has these.
	CreateIndex, ModifyIndex fields.Ignored
	Meta                     fields.Unused
}

// catalogRequest has what clients add to a write to the catalog. Those that put a token here also send it in the usual way.
type catalogRequest struct {
	fields.Tenancy
	Token        fields.Ignored
	WriteRequest struct{ Token fields.Ignored }
}

// deregistration is the body of /v1/catalog/deregister.
type deregistration struct {
	Datacenter, Node, ServiceID, CheckID string

	catalogRequest
	Address                   fields.Ignored
	TaggedAddresses, NodeMeta fields.Unused // Micronaut sends the node as it has registered it
}

// catalogService is a service whose weights are optional.
type catalogService struct {
	catalog.Service
	Weights *catalog.Weights
	// Repeated is the name once more, as consulrs sends it.
	Repeated string `json:"Name"`
}

func (s catalogAPI) register(w http.ResponseWriter, r *http.Request) (any, error) {
	var body registration
	if err := edge.Decode(r, &body); err != nil {
		return nil, err
	}
	t := edge.Target(r)
	if body.Datacenter != "" {
		t.Datacenter = body.Datacenter
	}
	in := &rpc.RegisterRequest{
		Target: t,
		Registration: catalog.Registration{Node: &catalog.Node{
			ID: body.ID, Name: body.Node, Address: body.Address, Datacenter: t.Datacenter,
			TaggedAddresses: body.TaggedAddresses, Meta: body.NodeMeta, Locality: body.Locality,
		},
			SkipNodeUpdate: body.SkipNodeUpdate,
			Checks:         body.Checks},
	}
	if body.Service != nil {
		if name := body.Service.Repeated; name != "" && name != body.Service.Name {
			return nil, edge.DecodeFailed(errors.New(`json: unknown field "Name" in Service; the catalog takes the name from the field "Service"`))
		}
		in.Service = &body.Service.Service
		in.Service.Weights = catalog.DefaultWeights
		if body.Service.Weights != nil {
			in.Service.Weights = *body.Service.Weights
		}
		in.Service.Port = cmp.Or(in.Service.Port, in.Service.Ports.Default())
	}
	if body.Check != nil {
		in.Checks = append(in.Checks, body.Check)
	}
	if err := edge.CheckNames(in.Node.Name, in.Service, in.Checks...); err != nil {
		return nil, err
	}
	service := cmp.Or(in.Service, new(catalog.Service))
	if err := shape.Checks(len(in.Checks), service.Tags, service.Name, in.Node.Name); err != nil {
		return nil, err
	}
	if err := definition.ValidateGateway(service.Kind, service.Port, &service.Proxy); err != nil {
		return nil, edge.BadRequest(err.Error())
	}
	for _, c := range in.Checks {
		if c != nil {
			c.Type = cmp.Or(c.Type, c.Definition.Type())
		}
	}
	if _, err := rpc.Call(r.Context(), s.deps.Caller, rpc.CatalogRegister, in); err != nil {
		return nil, edge.Remote(err)
	}
	var warnings warning.List
	for _, text := range slices.Concat(
		definition.Warnings(service.Name, service.Kind, &service.Proxy), extcheck.Warnings(&in.Registration),
		definition.AddressWarnings("service", service.Name, service.Address, service.TaggedAddresses),
		definition.OwnNameWarnings(service.Name, service.Address, service.TaggedAddresses, s.config().Domains),
		definition.AddressWarnings("node", in.Node.Name, in.Node.Address, nil),
	) {
		warnings.Addf("%s", text)
	}
	warnings.AddTo(w.Header())
	return true, nil
}

func (s catalogAPI) deregister(_ http.ResponseWriter, r *http.Request) (any, error) {
	var body deregistration
	if err := edge.Decode(r, &body); err != nil {
		return nil, err
	}
	t := edge.Target(r)
	if body.Datacenter != "" {
		t.Datacenter = body.Datacenter
	}
	in := &rpc.DeregisterRequest{Target: t, Deregistration: catalog.Deregistration{
		Node: body.Node, ServiceID: body.ServiceID, CheckID: body.CheckID,
	}}
	if _, err := rpc.Call(r.Context(), s.deps.Caller, rpc.CatalogDeregister, in); err != nil {
		return nil, edge.Remote(err)
	}
	return true, nil
}

func (s catalogAPI) datacenters(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: opts})
	if err != nil {
		return nil, edge.Remote(err)
	}
	if opts.Cached {
		edge.SetCacheStatus(w.Header(), &out.ReadMeta)
	}
	return edge.List(out.Datacenters), nil
}

func (s catalogAPI) nodes(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	return edge.ReadList(w, r, s.Base, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: opts}, func(out *rpc.NodesReply) (any, error) {
		// The translator copies the nodes that it changes, so that they share no encoding with the originals.
		return s.encodedNodes.Encode(s.Translator().Nodes(out.Nodes), slices.Clip), nil
	})
}

func (s catalogAPI) services(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read(w, r, s.deps.Caller, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: opts})
	if err != nil {
		return nil, err
	}
	return s.encodedServices.Encode(out.Services), nil
}

// mergeCentral is the query parameter that merges config entry defaults into returned proxies.
const mergeCentral = "merge-central-config"

// serviceRequest parses the parameters common to all endpoints that read a single service.
func (s *Server) serviceRequest(r *http.Request) (*rpc.ServiceRequest, error) {
	name, err := edge.Item(r, "Missing service name")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	return &rpc.ServiceRequest{ReadOptions: opts, Service: name, Tags: q["tag"], Central: q.Has(mergeCentral)}, nil
}

func (s catalogAPI) service(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.instances(w, r, func(*rpc.ServiceRequest) {})
}

func (s catalogAPI) connect(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.instances(w, r, func(in *rpc.ServiceRequest) { in.Connect, in.Tags = true, nil }) // Consul ignores ?tag here
}

func (s catalogAPI) instances(w http.ResponseWriter, r *http.Request, set func(*rpc.ServiceRequest)) (any, error) {
	in, err := s.serviceRequest(r)
	if err != nil {
		return nil, err
	}
	set(in)
	return edge.ReadList(w, r, s.Base, rpc.CatalogService, in, func(out *rpc.InstancesReply) (any, error) {
		if s.config().TranslateWANAddrs {
			return flatten(s.Translator(), out.Instances), nil
		}
		return s.encodedFlat.EncodeAs(out.Instances, func(list []*catalog.Instance) any { return flatten(edge.Translator{}, list) }), nil
	})
}

func flatten(t edge.Translator, list []*catalog.Instance) []*catalog.ServiceNode {
	flat := make([]*catalog.ServiceNode, len(list))
	for i, inst := range list {
		flat[i] = edge.Flat(t.Instance(inst))
	}
	return flat
}

// gatewayServices serves /v1/catalog/gateway-services/. The list is always empty,
// because gateways are not supported.
func (s catalogAPI) gatewayServices(w http.ResponseWriter, r *http.Request) (any, error) {
	in, err := s.serviceRequest(r)
	if err != nil {
		return nil, err
	}
	in.Ingress = true
	if _, err := edge.Read(w, r, s.deps.Caller, rpc.CatalogService, in); err != nil {
		return nil, err
	}
	return []struct{}{}, nil
}

func (s catalogAPI) readNode(w http.ResponseWriter, r *http.Request) (*rpc.NodeReply, error) {
	name, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	return edge.Read(w, r, s.deps.Caller, rpc.CatalogNode,
		&rpc.NodeRequest{ReadOptions: opts, Node: name, Central: r.URL.Query().Has(mergeCentral)})
}

func (s catalogAPI) node(w http.ResponseWriter, r *http.Request) (any, error) {
	out, err := s.readNode(w, r)
	if err != nil {
		return nil, err
	}
	if out.Node == nil {
		return edge.Raw("null"), nil
	}
	t := s.Translator()
	byID := make(map[string]*catalog.Service, len(out.Services))
	for _, svc := range out.Services {
		byID[svc.ID] = t.Service(svc, out.Node)
	}
	return struct {
		Node     *catalog.Node
		Services map[string]*catalog.Service
	}{t.Node(out.Node), byID}, nil
}

func (s catalogAPI) nodeServices(w http.ResponseWriter, r *http.Request) (any, error) {
	out, err := s.readNode(w, r)
	if err != nil {
		return nil, err
	}
	t := s.Translator()
	services := out.Services
	if out.Node != nil {
		services = edge.List(slices.Clone(services))
		for i, svc := range services {
			services[i] = t.Service(svc, out.Node)
		}
	}
	return struct {
		Node     *catalog.Node
		Services []*catalog.Service
	}{t.Node(out.Node), services}, nil
}
