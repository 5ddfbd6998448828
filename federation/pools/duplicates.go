package pools

import (
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// Problems returns a problem for each duplicate cluster, which is a second cluster with the name of a known datacenter. It also
// returns one for each missing site, and for each forgotten datacenter that runs.
func (p *Pools) Problems() (problems []condition.FederationProblem) {
	if pool := p.wan.Load(); pool != nil {
		problems = pool.Problems()
	}
	for _, site := range p.Roster().Missing {
		problems = append(problems, condition.FederationProblem{Code: condition.SiteMissing.Code, Value: site, Datacenter: site,
			Text: "its names are stale or SERVFAIL, because this site is enrolled and none of its servers is in the WAN pool",
		}.Advising(
			`. Check that it runs. If it has left, or if the other servers have new addresses, run "consul join -wan ADDRESS" on its servers. `+
				`If it is gone for good, run "consul revoke -site=%s". To drop only its names, run "consul federation forget %s"`,
			shell.Word(site), shell.Args(site)))
	}
	return problems
}

// Recheck exchanges WAN gossip state with the server whose RPC address is addr, in case it now belongs to a new cluster.
func (p *Pools) Recheck(addr string) {
	if pool := p.lan.Load(); pool != nil {
		pool.Recheck()
	}
	if pool := p.wan.Load(); pool != nil {
		pool.Recheck(addr)
	}
}

// AcceptCluster switches to the second cluster that claims the datacenter name dc, and returns the cluster now in use. It updates
// the router's server list before it returns.
func (p *Pools) AcceptCluster(dc string) (string, error) {
	pool := p.wan.Load()
	if pool == nil {
		return "", nil
	}
	defer p.refresh()
	return pool.AcceptCluster(dc)
}

// Unused reports whether the given raft cluster may be a duplicate: a second cluster that claims the datacenter name dc.
func (p *Pools) Unused(dc, cluster string) bool {
	pool := p.wan.Load()
	return pool != nil && pool.Unused(dc, cluster)
}

// Successor returns a Caller for a server of the cluster that AcceptCluster would switch dc to. It returns nil if there is no such
// server, or if dc's current cluster is up.
func (p *Pools) Successor(dc string) rpc.Caller {
	if pool := p.wan.Load(); pool != nil {
		if sv, ok := pool.Successor(dc); ok {
			return p.router.Unlisted(toRemoteRoute(sv))
		}
	}
	return nil
}
