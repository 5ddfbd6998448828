package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// drainLeaderWait is how long a drain request waits for the target datacenter to have a leader. It is long enough for an election.
const drainLeaderWait = 3 * time.Second

// drain serves PUT /v1/drain.
func (s operatorAPI) drain(w http.ResponseWriter, r *http.Request) (any, error) {
	dry, err := edge.Bool(r, "dry-run")
	if err != nil {
		return nil, err
	}
	var body drainBody
	if err := body.decode(r); err != nil {
		return nil, err
	}
	in := &rpc.DrainRequest{Target: drainTarget(r), Order: body.DrainOrder}
	if err := s.drainable(r.Context(), cmp.Or(in.Datacenter, s.config().Datacenter), body.WholeDatacenter); err != nil {
		return nil, err
	}
	if dry || body.DryRun {
		out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.DrainPreview, in)
		if err != nil {
			return nil, drainError(err)
		}
		out.Warnings.AddTo(w.Header())
		out.Preview.Services = edge.List(out.Preview.Services)
		return out.Preview, nil
	}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.DrainStart, in)
	if err != nil {
		return nil, drainError(err)
	}
	out.Warnings.AddTo(w.Header())
	return out.Drain, nil
}

// drainTarget is like edge.Target, but treats the datacenter name as case-insensitive, as traffic policies do.
func drainTarget(r *http.Request) rpc.Target {
	t := edge.Target(r)
	t.Datacenter = catalog.Fold(t.Datacenter)
	return t
}

// drainBody is the body of PUT /v1/drain.
type drainBody struct {
	catalog.DrainOrder
	For    string
	DryRun bool // same as ?dry-run, because the official client cannot add a query parameter to a write
}

// decode reads and validates the body.
func (b *drainBody) decode(r *http.Request) error {
	body, err := edge.Body(r)
	if err == nil {
		err = json.NewDecoder(bytes.NewReader(body)).Decode(b)
	}
	if err != nil {
		return edge.DecodeFailed(err)
	}
	if hasEmptyService(body) {
		return fault.Newf(fault.Invalid, "invalid drain: Service is empty, which would drain all services: name one, or leave the field out")
	}
	if b.DrainOrder.For, err = time.ParseDuration(cmp.Or(b.For, "0")); err != nil {
		return fault.Newf(fault.Invalid, "invalid drain: For has the invalid value %.40q: use a duration such as 2h or 90m", b.For)
	}
	return b.Validate()
}

// hasEmptyService reports whether the body of a drain has "Service": "", as an unset variable would give.
func hasEmptyService(body []byte) bool {
	var given struct{ Service json.RawMessage }
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&given) // the caller has decoded it before
	return string(given.Service) == `""`
}

// drainable returns an error if the datacenter is unknown or has no leader that answers.
func (s operatorAPI) drainable(ctx context.Context, dc string, whole bool) error {
	known, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogDatacenters, new(rpc.DatacentersRequest))
	if err != nil {
		return err
	}
	if !slices.Contains(known.Datacenters, dc) {
		return fault.Newf(fault.Invalid, "invalid drain: the datacenter %.80q is unknown: \"consul catalog datacenters\" lists them", dc)
	}
	switch {
	case !leaderless(ctx, s.deps.Caller, dc):
		return nil
	case whole:
		return fault.Newf(fault.NoLeader, "datacenter %s cannot be drained, because it has no leader or does not answer; "+
			"failover from other datacenters passes over it already, but its traffic returns with it; "+
			"to keep a database's writers away, see docs/guides/one-writer.md", dc)
	}
	return fault.Newf(fault.NoLeader, "nothing was drained, because datacenter %s has no leader or does not answer, and so cannot store "+
		`the drain; "consul status" there says what is missing`, dc)
}

// leaderless reports whether a datacenter has no leader or does not answer. It calls StatusLeader, which needs no token and which
// servers of every release relay.
func leaderless(ctx context.Context, c rpc.Caller, dc string) bool {
	ctx, cancel := rpc.WithTimeout(ctx, drainLeaderWait)
	defer cancel()
	_, err := rpc.Call(ctx, c, rpc.StatusLeader, &rpc.StatusRequest{Target: rpc.Target{Datacenter: dc}, Awaited: true})
	return isOutage(err)
}

func isOutage(err error) bool {
	return slices.Contains([]fault.Kind{fault.NoLeader, fault.NotLeader, fault.NoRoute, fault.Unavailable, fault.Unknown}, fault.Of(err))
}

// drainError converts a conflict to status 409, and returns other errors unchanged.
func drainError(err error) error {
	if errors.Is(err, fault.Conflict) {
		return edge.Failed(http.StatusConflict, err.Error()) // override the status 500 that edge.Read sets
	}
	return err
}

// cancelDrain serves DELETE /v1/drain/.
func (s operatorAPI) cancelDrain(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing drain ID")
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.DrainCancel, &rpc.DrainCancelRequest{Target: drainTarget(r), ID: id})
	if err != nil {
		return nil, drainError(err)
	}
	if out.Drain == nil {
		return nil, fault.Newf(fault.NotFound, "the datacenter has no drain %.80q: \"consul drain list\" shows the active ones", id)
	}
	return out.Drain, nil
}

// drains serves GET /v1/drains.
func (s operatorAPI) drains(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	opts.Datacenter = catalog.Fold(opts.Datacenter)
	out, err := edge.Read(w, r, s.deps.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: opts})
	if err != nil {
		return nil, drainError(err)
	}
	return edge.List(out.Drains), nil
}
