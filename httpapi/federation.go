package httpapi

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// forgetDatacenter serves PUT /v1/operator/federation/forget/.
func (s operatorAPI) forgetDatacenter(_ http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing datacenter name")
	if err != nil {
		return nil, err
	}
	in := &rpc.ForgetDatacenterRequest{Target: edge.Target(r), Name: name}
	if _, err := rpc.Call(r.Context(), s.deps.Caller, rpc.ForgetDatacenter, in); err != nil {
		return nil, err
	}
	return nil, nil
}

// acceptDatacenter serves PUT /v1/operator/federation/accept/.
func (s operatorAPI) acceptDatacenter(_ http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing datacenter name")
	if err != nil {
		return nil, err
	}
	return rpc.Call(r.Context(), s.deps.Caller, rpc.AcceptDatacenter, &rpc.AcceptDatacenterRequest{Target: edge.Target(r), Name: name})
}

type promotionBody struct{ DryRun, Force, Handover bool }

// promote serves PUT /v1/operator/federation/promote.
func (s operatorAPI) promote(_ http.ResponseWriter, r *http.Request) (any, error) {
	var options promotionBody
	if r.ContentLength != 0 {
		if err := edge.Decode(r, &options); err != nil {
			return nil, err
		}
	}
	in := &rpc.PromoteRequest{Target: edge.Target(r), DryRun: options.DryRun, Force: options.Force, Handover: options.Handover}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.Promote, in)
	if err != nil {
		return nil, err
	}
	out.Copies, out.Others, out.Warnings = edge.List(out.Copies), edge.List(out.Others), edge.List(out.Warnings)
	return out, nil
}

// primaryStatus serves GET /v1/operator/federation/primary.
func (s operatorAPI) primaryStatus(_ http.ResponseWriter, r *http.Request) (any, error) {
	in := &rpc.FederationStatusRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r)}}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.FederationStatus, in)
	if err != nil {
		return nil, err
	}
	return out.Primary, nil
}

// federationStatus serves GET /v1/operator/federation.
func (s operatorAPI) federationStatus(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.FederationStatus,
		&rpc.FederationStatusRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r)}})
	if err != nil {
		return nil, err
	}
	return edge.List(out.Followed), nil
}

// otherDatacenters returns all datacenters except the target of the request.
func (s *Server) otherDatacenters(ctx context.Context, t rpc.Target) ([]string, error) {
	out, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogDatacenters, &rpc.DatacentersRequest{ReadOptions: rpc.ReadOptions{Target: t}})
	if err != nil {
		return nil, err
	}
	own := t.Datacenter
	if own == "" {
		own = s.config().Datacenter
	}
	names := slices.DeleteFunc(out.Datacenters, func(dc string) bool { return dc == own })
	slices.Sort(names)
	return names, nil
}

// forEachDatacenter calls ask for all datacenters concurrently, and returns the results
// in the same order.
func forEachDatacenter[T any](datacenters []string, ask func(dc string) (T, error)) ([]T, []error) {
	out, errs := make([]T, len(datacenters)), make([]error, len(datacenters))
	var wg sync.WaitGroup
	for i, dc := range datacenters {
		wg.Go(func() { out[i], errs[i] = ask(dc) })
	}
	wg.Wait()
	return out, errs
}

// remoteKeyrings performs a keyring operation in the LAN pools of the other datacenters.
func (s operatorAPI) remoteKeyrings(r *http.Request, in *rpc.KeyringRequest) ([]rpc.KeyringPool, error) {
	names, err := s.otherDatacenters(r.Context(), in.Target)
	if err != nil {
		return nil, err
	}
	replies, errs := forEachDatacenter(names, func(dc string) (*rpc.KeyringReply, error) {
		there := *in
		there.Datacenter, there.LocalOnly = dc, true // the operation has already been applied to the WAN pool
		return s.callKeyring(r, &there)
	})
	var pools []rpc.KeyringPool
	for i, dc := range names {
		if errs[i] != nil {
			pools = append(pools, rpc.KeyringPool{Datacenter: dc, Error: errs[i].Error()})
			continue
		}
		pools = append(pools, replies[i].Pools...)
	}
	return pools, nil
}

// addRemoteUsage adds the counts of the other datacenters to usage. It fails if any datacenter does not answer, because an
// incomplete total would be misleading.
func (s operatorAPI) addRemoteUsage(ctx context.Context, opts rpc.ReadOptions, usage map[string]rpc.Usage) error {
	names, err := s.otherDatacenters(ctx, opts.Target)
	if err != nil {
		return err
	}
	replies, errs := forEachDatacenter(names, func(dc string) (*rpc.UsageReply, error) {
		there := opts
		there.Datacenter, there.MinIndex = dc, 0
		return rpc.Call(ctx, s.deps.Caller, rpc.OperatorUsage, &rpc.UsageRequest{ReadOptions: there})
	})
	for i := range names {
		if errs[i] != nil {
			return errs[i]
		}
		for dc, u := range replies[i].Usage {
			usage[dc] = u
		}
	}
	return nil
}
