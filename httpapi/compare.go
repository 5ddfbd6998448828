package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

// stateReply describes one server's state in the /v1/operator/raft/compare response.
type stateReply struct {
	ID, Node      string
	Voter, Leader bool
	// Hash is empty if the server did not respond or has not reached the compared index.
	Hash    string
	Tables  map[string]string
	Version string
}

// raftCompare serves PUT /v1/operator/raft/compare. It makes the leader run its periodic
// comparison of all servers' state immediately.
func (s operatorAPI) raftCompare(_ http.ResponseWriter, r *http.Request) (any, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.RaftCompare, &rpc.RaftCompareRequest{Target: edge.Target(r)})
	if err != nil {
		return nil, edge.Remote(err)
	}
	reply := struct {
		Index   uint64
		Same    bool
		Agreed  string
		Servers []stateReply
	}{out.Index, out.Same, out.Agreed, []stateReply{}}
	for _, sv := range out.Servers {
		reply.Servers = append(reply.Servers, stateReply{sv.ID, sv.Node, sv.Voter, sv.Leader, sv.Sum, sv.Tables, sv.Version})
	}
	return reply, nil
}
