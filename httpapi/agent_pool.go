package httpapi

import (
	"context"
	"net/http"
	"slices"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Pool gives the HTTP API access to the agent's gossip pools.
type Pool interface {
	// Members returns the members of the LAN pool, or of the WAN pool if wan is true.
	Members(wan bool) []Member
	// Join contacts the agents at addrs and returns how many responded. It returns an error
	// if none did.
	Join(ctx context.Context, addrs []string, wan bool) (int, error)
}

type Member = catalog.Member

func (s agentAPI) members(w http.ResponseWriter, r *http.Request) (any, error) {
	q := r.URL.Query()
	if seg := q.Get("segment"); seg != "" && seg != "_all" {
		return nil, edge.Failed(http.StatusInternalServerError, "Network segments are not supported in this version of Consul")
	}
	f, err := filter.Compile[Member](r.Context(), q.Get("filter"))
	if err != nil {
		return nil, edge.Remote(err)
	}
	who, err := s.Principal(r)
	if err != nil {
		return nil, err
	}
	// ?wan without a value has no effect, as in Consul.
	all := s.deps.Pool.Members(q.Get("wan") != "")
	seen := slices.DeleteFunc(slices.Clone(all), func(m Member) bool { return !who.Allowed(acl.Node, m.Name, acl.Read) })
	if len(seen) < len(all) {
		edge.SetFiltered(w, who)
	}
	members, err := cpu.Scan(r.Context(), cpu.Rows(len(seen), q.Get("filter")), func(t *cpu.Turn) ([]Member, error) {
		return filter.Slice(t, f, seen)
	})
	if err != nil {
		return nil, edge.Remote(err)
	}
	return edge.List(members), nil
}

// forceLeave serves /v1/agent/force-leave/. It forwards the request to a server, so that the
// endpoint works on any agent.
func (s agentAPI) forceLeave(w http.ResponseWriter, r *http.Request) (any, error) {
	node, err := edge.Item(r, "Missing node name")
	if err != nil {
		return nil, err
	}
	prune, err := edge.Bool(r, "prune")
	if err != nil {
		return nil, err
	}
	wan, err := edge.Bool(r, "wan")
	if err != nil {
		return nil, err
	}
	in := &rpc.ForceLeaveRequest{Target: edge.Target(r), Node: node, Prune: prune, WAN: wan}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.PoolForceLeave, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	out.Warnings.AddTo(w.Header())
	return nil, nil
}
