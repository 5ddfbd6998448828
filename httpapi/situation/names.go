package situation

import (
	"context"
	"errors"
	"net/http"

	"consul.internal/acl"
	"consul.internal/dnsserver/failing"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// The routes of the failing names, and of the tags that only one instance should have.
const (
	FailingPath    = "/v1/agent/dns/failing"
	SingleTagsPath = "/v1/health/single-tags"
)

func (r *reportBuilder) failingNames(context.Context) (condition.Reporter, error) {
	return r.failingFor(r.reads), nil
}

func (rd *Reader) failingFor(mayRead func(acl.Resource, string) bool) failing.Report {
	var all []failing.Name
	if rd.Failing != nil {
		all = rd.Failing()
	}
	return failing.ReportOf(all, mayRead)
}

// ServeFailing serves FailingPath. The caller checks agent:read.
func (rd *Reader) ServeFailing(_ http.ResponseWriter, req *http.Request) (any, error) {
	who, err := rd.Principal(req)
	if err != nil {
		return nil, err
	}
	return rd.failingFor(func(r acl.Resource, name string) bool { return who.Authorizer.Allowed(r, name, acl.Read) }), nil
}

func (r *reportBuilder) singleTags(ctx context.Context) (condition.Reporter, error) {
	if r.who == nil || r.foreign || !r.report.Servers.Leader {
		return condition.List{}, nil
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthSingleTags, &rpc.SingleTagsRequest{ReadOptions: r.stale()})
	switch {
	case errors.Is(err, fault.NotFound): // release 0.8.0 counts nothing
		return condition.List{}, nil
	case err != nil:
		return nil, err
	}
	return out.Report, nil
}

func (rd *Reader) serveSingleTags(_ http.ResponseWriter, req *http.Request) (any, error) {
	opts, err := rd.ReadOptions(req)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(req.Context(), rd.Caller, rpc.HealthSingleTags, &rpc.SingleTagsRequest{ReadOptions: opts})
	if err != nil {
		return nil, err
	}
	out.Report.Tags = edge.List(out.Report.Tags)
	return out.Report, nil
}
