// Package callmetrics counts and times RPCs, both when an agent sends them and when a server performs them.
package callmetrics

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/federation"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
)

const (
	// maxServiceLabels caps the number of per-service counters. It covers most catalogs and costs
	// about 100 KB.
	maxServiceLabels = 512
	// maxDatacenterLabels caps the number of per-datacenter counters.
	maxDatacenterLabels = 64
)

// Client counts the requests that this agent sends to servers.
type Client struct {
	rpc.Caller
	r           *metrics.Registry
	server      bool
	datacenter  string
	remoteCalls *metrics.CounterSet
	blocking    atomic.Int64 // blocking queries in flight from this agent
}

// NewClient wraps next. On a server, the Client counts only calls to remote datacenters, because the Server type counts local
// calls.
func NewClient(next rpc.Caller, r *metrics.Registry, server bool, datacenter string) *Client {
	return &Client{
		Caller: next, r: r, server: server, datacenter: datacenter,
		remoteCalls: r.CounterSet(metrics.RPCCrossDC, "datacenter", maxDatacenterLabels),
	}
}

func (c *Client) Call(ctx context.Context, method string, in, out any) error {
	if waits(in) {
		c.blocking.Add(1)
		defer c.blocking.Add(-1)
	}
	err := c.Caller.Call(ctx, method, in, out)
	if c.server {
		// Clients can send arbitrary datacenter names, so count only those that exist.
		if dc := rpc.DatacenterOf(in); dc != "" && dc != c.datacenter && !errors.Is(err, fault.NoRoute) {
			c.remoteCalls.With(dc).Inc()
		}
		return err
	}
	c.r.Counter(metrics.ClientRPC).Inc()
	if err != nil {
		c.r.Counter(metrics.ClientRPCFailed).Inc()
	}
	return err
}

// Server counts and times the operations that this server performs, for its own
// clients and for other agents.
type Server struct {
	federation.Local
	r        *metrics.Registry
	leads    func() bool
	blocking atomic.Int64
	catalog  *metrics.CounterSet
	health   *metrics.CounterSet
}

// NewServer wraps next. leads reports whether this server is the leader.
func NewServer(next federation.Local, r *metrics.Registry, leads func() bool) *Server {
	p := &Server{
		Local: next, r: r, leads: leads,
		catalog: r.CounterSet(metrics.CatalogQuery, "service", maxServiceLabels),
		health:  r.CounterSet(metrics.HealthQuery, "service", maxServiceLabels),
	}
	r.OnCollect(func() { r.Gauge(metrics.RPCQueriesBlocking).Set(float64(p.blocking.Load())) })
	return p
}

func (p *Server) Call(ctx context.Context, method string, in, out any) error {
	start := time.Now()
	if waits(in) {
		p.blocking.Add(1)
		defer p.blocking.Add(-1)
	}
	err := p.Local.Call(ctx, method, in, out)
	if errors.Is(err, fault.NotLeader) || errors.Is(err, fault.NoLeader) {
		return err // not counted: the router retries on another server
	}
	took := time.Since(start)
	if reply, ok := out.(*rpc.SyncReply); ok && err == nil {
		p.countSynced(in.(*rpc.SyncRequest), reply, took)
		return nil
	}
	p.count(method, in, out, took, err)
	return err
}

// countSynced counts each change in an anti-entropy sync as a separate operation.
func (p *Server) countSynced(in *rpc.SyncRequest, out *rpc.SyncReply, took time.Duration) {
	for i, c := range in.Changes {
		if c.Register != nil {
			p.count(rpc.CatalogRegister.Name, c.Register, nil, took, out.Results[i].Err())
		} else {
			p.count(rpc.CatalogDeregister.Name, c.Deregister, nil, took, out.Results[i].Err())
		}
	}
}

func (p *Server) count(method string, in, out any, took time.Duration, err error) {
	kind := "write"
	if rpc.ReadOf(in) != nil {
		kind = "read"
		p.r.Counter(metrics.RPCQuery).Inc()
	}
	p.r.Counter(metrics.RPCRequest).Inc()
	p.r.Timer(metrics.RPCServerCall, metrics.Label{Name: "method", Value: method}, metrics.Label{Name: "request_type", Value: kind},
		metrics.Label{Name: "rpc_type", Value: "internal"}, metrics.Label{Name: "errored", Value: strconv.FormatBool(err != nil)},
		metrics.Label{Name: "leader", Value: strconv.FormatBool(p.leads())}).Observe(took)
	if err != nil {
		p.r.Counter(metrics.RPCRequestError).Inc()
		return
	}
	if name, ok := timed()[method]; ok {
		p.r.Timer(name).Observe(took)
	}
	switch method {
	case rpc.CatalogService.Name:
		p.read(p.catalog, metrics.CatalogNotFound, in, out)
	case rpc.HealthService.Name:
		p.read(p.health, metrics.HealthNotFound, in, out)
	}
}

// timed maps RPC methods to their Consul-compatible timer names.
var timed = sync.OnceValue(func() map[string]string {
	return map[string]string{
		rpc.CatalogRegister.Name: metrics.CatalogRegister, rpc.CatalogDeregister.Name: metrics.CatalogDeregister,
		rpc.KeyApply.Name: metrics.KVApply, rpc.TxnApply.Name: metrics.TxnApply, rpc.TxnRead.Name: metrics.TxnRead,
		rpc.SessionCreate.Name: metrics.SessionApply, rpc.SessionDestroy.Name: metrics.SessionApply,
		rpc.SessionRenew.Name: metrics.SessionRenew,
		rpc.QueryApply.Name:   metrics.QueryApply, rpc.QueryExplain.Name: metrics.QueryExplain,
		rpc.QueryExecute.Name: metrics.QueryExecute, rpc.QueryExecuteRemote.Name: metrics.QueryExecuteRemote,
		rpc.ACLResolve.Name: metrics.ACLResolve, rpc.ACLTokenSet.Name: metrics.ACLTokenUpsert,
		rpc.ACLTokenClone.Name:  metrics.ACLTokenClone,
		rpc.ACLTokenDelete.Name: metrics.ACLTokenDelete, rpc.ACLPolicySet.Name: metrics.ACLPolicyUpsert,
		rpc.ACLPolicyDelete.Name: metrics.ACLPolicyDelete,
		rpc.ACLRoleSet.Name:      metrics.ACLRoleUpsert, rpc.ACLRoleDelete.Name: metrics.ACLRoleDelete,
		rpc.ACLMethodSet.Name: metrics.ACLMethodUpsert, rpc.ACLMethodDelete.Name: metrics.ACLMethodDelete,
		rpc.ACLBindingSet.Name: metrics.ACLBindingUpsert, rpc.ACLBindingDelete.Name: metrics.ACLBindingDelete,
		rpc.ACLLogin.Name: metrics.ACLLogin, rpc.ACLLogout.Name: metrics.ACLLogout,
	}
})

// read counts a service lookup. Only existing services get a label, since clients can send
// arbitrary names.
func (p *Server) read(set *metrics.CounterSet, notFound string, in, out any) {
	req, ok := in.(*rpc.ServiceRequest)
	reply, okReply := out.(*rpc.InstancesReply)
	switch {
	case !ok || !okReply:
	case len(reply.Instances) > 0:
		set.With(reply.Instances[0].Service.Name).Inc()
	case !req.Passing && len(req.Tags) == 0 && req.Filter == "":
		p.r.Counter(notFound).Inc()
	}
}

// waits reports whether a request is a blocking query.
func waits(in any) bool {
	o := rpc.ReadOf(in)
	return o != nil && o.MinIndex > 0
}
