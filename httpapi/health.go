package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// healthAPI serves /v1/health.
type healthAPI struct{ *Server }

func (s healthAPI) service(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.instances(w, r, func(*rpc.ServiceRequest) {})
}

func (s healthAPI) connect(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.instances(w, r, func(in *rpc.ServiceRequest) { in.Connect = true })
}

func (s healthAPI) ingress(w http.ResponseWriter, r *http.Request) (any, error) {
	return s.instances(w, r, func(in *rpc.ServiceRequest) { in.Ingress = true })
}

func (s healthAPI) instances(w http.ResponseWriter, r *http.Request, set func(*rpc.ServiceRequest)) (any, error) {
	in, err := s.serviceRequest(r)
	if err != nil {
		return nil, err
	}
	if in.Passing, err = edge.Bool(r, "passing"); err != nil {
		return nil, err
	}
	set(in)
	shares, err := edge.Bool(r, "steered")
	switch {
	case err != nil:
		return nil, err
	case shares && in.Ingress:
		return nil, edge.BadRequest("?steered is not available for this endpoint")
	case shares:
		return s.deps.Steered.Serve(w, r, s.Base, steered.Shares, in)
	}
	return edge.ReadList(w, r, s.Base, rpc.HealthService, in, func(out *rpc.InstancesReply) (any, error) {
		if in.Connect && in.MinIndex > 0 {
			w.Header().Del("X-Consul-Query-Backend") // Consul reports "streaming" here
		}
		if s.config().TranslateWANAddrs {
			return presentInstances(s.Translator(), out.Instances), nil
		}
		return s.encodedInstances.Encode(out.Instances, func(list []*catalog.Instance) []*catalog.Instance {
			return presentInstances(edge.Translator{}, list)
		}), nil
	})
}

// presentInstances returns instances as the API shows them. It modifies copies, because the originals are shared with the state
// store.
func presentInstances(t edge.Translator, list []*catalog.Instance) []*catalog.Instance {
	instances := make([]*catalog.Instance, len(list))
	for i, inst := range list {
		instances[i] = t.Instance(inst)
		instances[i].Checks = edge.List(inst.Checks)
	}
	return instances
}

func (s healthAPI) checks(w http.ResponseWriter, r *http.Request) (any, error) {
	in, err := s.serviceRequest(r)
	if err != nil {
		return nil, err
	}
	return edge.ReadList(w, r, s.Base, rpc.HealthChecks, &rpc.ChecksRequest{ReadOptions: in.ReadOptions, Service: in.Service}, s.listChecks)
}

func (s healthAPI) node(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	return edge.ReadList(w, r, s.Base, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: opts, Node: name}, s.listChecks)
}

func (s healthAPI) state(w http.ResponseWriter, r *http.Request) (any, error) {
	state, err := edge.Item(r, "Missing check state")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	return edge.ReadList(w, r, s.Base, rpc.HealthState, &rpc.StateRequest{ReadOptions: opts, State: catalog.Status(state)}, s.listChecks)
}

func (s healthAPI) listChecks(out *rpc.ChecksReply) (any, error) {
	return s.encodedChecks.Encode(out.Checks, edge.List), nil
}
