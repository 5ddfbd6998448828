package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// flushedName returns the canonical name in ?name, or the root.
func flushedName(r *http.Request) (string, error) {
	name, err := dnszone.ParseName(cmp.Or(r.URL.Query().Get("name"), "."))
	if err != nil {
		return "", edge.BadRequest(err.Error())
	}
	return name, nil
}

// flushDNS serves PUT /v1/agent/dns/flush.
func (s agentAPI) flushDNS(_ http.ResponseWriter, r *http.Request) (any, error) {
	name, err := flushedName(r)
	if err != nil {
		return nil, err
	}
	return struct{ Removed int }{s.deps.FlushDNS(name)}, nil
}

// flushedDatacenter is an element of the response to PUT /v1/operator/dns/flush.
type flushedDatacenter struct {
	Datacenter string
	rpc.FlushDNSReply
	Error string `json:",omitempty"` // why none of its agents was asked
}

// flushDNS serves PUT /v1/operator/dns/flush. It fails only if the first datacenter does.
func (s operatorAPI) flushDNS(_ http.ResponseWriter, r *http.Request) (any, error) {
	name, err := flushedName(r)
	if err != nil {
		return nil, err
	}
	target := edge.Target(r)
	others, err := s.otherDatacenters(r.Context(), target)
	if err != nil {
		return nil, edge.Remote(err)
	}
	flush := func(dc string) (*rpc.FlushDNSReply, error) {
		in := &rpc.FlushDNSRequest{Target: target, Name: name}
		in.Datacenter = dc
		return rpc.Call(r.Context(), s.deps.Caller, rpc.PoolFlushDNS, in)
	}
	first, err := flush(target.Datacenter)
	if err != nil {
		return nil, edge.Remote(err)
	}
	out := []flushedDatacenter{{Datacenter: cmp.Or(target.Datacenter, s.config().Datacenter), FlushDNSReply: *first}}
	replies, errs := forEachDatacenter(others, flush)
	for i, dc := range others {
		switch {
		case errs[i] != nil:
			out = append(out, flushedDatacenter{Datacenter: dc, Error: edge.TextOf(r, errs[i])})
		case replies[i].Confirmed+len(replies[i].Unconfirmed) > 0: // a followed cluster of Consul has no agent to report
			out = append(out, flushedDatacenter{Datacenter: dc, FlushDNSReply: *replies[i]})
		}
	}
	return out, nil
}
