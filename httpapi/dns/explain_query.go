package dns

import (
	"cmp"
	"fmt"
	"net/http"

	"consul.internal/dnsserver"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// explainQuery adds the instances that a prepared query has not selected. The DNS server only
// knows the result, so the definition and the instances are read with the request's token.
func explainQuery(r *http.Request, b *edge.Base, e *dnsserver.Explanation) error {
	ctx, cancel := rpc.WithTimeout(r.Context(), hiddenTimeout)
	defer cancel()
	opts := rpc.ReadOptions{Target: rpc.Target{Datacenter: e.Datacenter, Token: edge.Token(r)}, Consistency: rpc.Stale}
	def, err := rpc.Call(ctx, b.Caller, rpc.QueryExplain, &rpc.QueryExecuteRequest{ReadOptions: opts, Query: e.Label})
	if err != nil {
		return err
	}
	s := &def.Query.Service
	all, err := rpc.Call(ctx, b.Caller, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: opts, Service: s.Service, Connect: s.Connect})
	if err != nil {
		return err
	}
	e.Note = fmt.Sprintf("The query selects from the service %q. Instances in %s: %d.", s.Service, e.Datacenter, len(all.Instances))
	if len(e.Instances) == 0 && s.Failover.Enabled() {
		e.Note += " The failover has found no match either."
	}
	hidden := hiddenReason
	switch {
	case e.Steering != nil && !b.Settings().ACLs:
		hidden = "it matches, but a drain or the traffic policy leaves it out"
	case e.Steering != nil:
		hidden = "it matches, but a drain, the traffic policy or the rights of the query leave it out"
	case !b.Settings().ACLs || e.Stale:
		hidden = "it matches now, but the agent's result is older"
	case def.Query.Token != "":
		hidden = "the query's Token may not read its service or its node"
	}
	addMissing(e, all.Instances, func(i *catalog.Instance) string { return cmp.Or(s.Excluded(i), hidden) })
	return nil
}
