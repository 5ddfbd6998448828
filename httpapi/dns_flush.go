package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// flushedName returns the ?name parameter as a canonical DNS name. The default is the root, ".".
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
	Error string `json:",omitempty"` // why the flush did not reach the datacenter's agents
}

// flushDNS serves PUT /v1/operator/dns/flush, which flushes the DNS caches in all datacenters. A failure in the target datacenter
// fails the request. Failures in other datacenters are listed in the response.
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
		case replies[i].Confirmed+len(replies[i].Unconfirmed) > 0: // omit followed Consul clusters, which report no agents
			out = append(out, flushedDatacenter{Datacenter: dc, FlushDNSReply: *replies[i]})
		}
	}
	return out, nil
}
