package httpapi

import (
	"net/http"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// steeredRoutes returns the routes of the steered port. Five of them answer from the views, and the rest are the ordinary ones.
func (s *Server) steeredRoutes(ordinary []edge.Route) []edge.Route {
	routes := slices.Clone(ordinary)
	for i, rt := range routes {
		switch rt.Path {
		case "/v1/health/service/":
			routes[i].Handle = s.steerName(steered.Health, false)
		case "/v1/health/connect/":
			routes[i].Handle = s.steerName(steered.Health, true)
		case "/v1/catalog/service/":
			routes[i].Handle = s.steerName(steered.Catalog, false)
		case "/v1/catalog/services":
			routes[i].Handle = s.steerAll(steered.Services, rt.Handle)
		case "/v1/health/state/":
			routes[i].Handle = s.steerAll(steered.Checks, rt.Handle)
		default:
			continue
		}
		routes[i].Urgent = true
	}
	return routes
}

func (s *Server) steerName(form steered.Form, connect bool) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		in, err := s.serviceRequest(r)
		if err == nil && form == steered.Health {
			in.Passing, err = edge.Bool(r, "passing")
		}
		if err != nil {
			return nil, err
		}
		in.Connect = connect
		return s.deps.Steered.Serve(w, r, s.Base, form, in)
	}
}

// steerAll leaves remote datacenters, and the checks in one state, to the ordinary handler.
func (s *Server) steerAll(form steered.Form, ordinary edge.Handler) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		opts, err := s.ReadOptions(r)
		remote := opts.Datacenter != "" && !catalog.EqualFold(opts.Datacenter, s.config().Datacenter)
		oneState := form == steered.Checks && r.PathValue("item") != string(catalog.Any)
		if err != nil || remote || oneState {
			cpu.AsRead(r.Context())
			return ordinary(w, r)
		}
		return s.deps.Steered.Serve(w, r, s.Base, form, &rpc.ServiceRequest{ReadOptions: opts})
	}
}

// steeredPort serves GET /v1/agent/steered-port.
func (s agentAPI) steeredPort(http.ResponseWriter, *http.Request) (any, error) {
	return s.deps.Steered.PortStatus(), nil
}
