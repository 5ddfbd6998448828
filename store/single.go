package store

import (
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/store/transport"
)

// electSingle starts an election immediately if this is the cluster's only server. No other server
// can win, and DNS queries would go unanswered during the election timeout.
func electSingle(n *node, id raft.ServerID, log *zap.Logger) {
	f := n.GetConfiguration()
	if f.Error() != nil {
		return // raft is shutting down
	}
	servers := f.Configuration().Servers
	if len(servers) != 1 || servers[0].ID != id || servers[0].Suffrage != raft.Voter {
		return
	}
	startElection(n.Raft, id, n.transport, log)
}

// startElection triggers an immediate election by delivering TimeoutNow, the leadership transfer
// message (Raft dissertation, section 3.10). If that fails, the server waits for its election
// timeout.
func startElection(r *raft.Raft, id raft.ServerID, d *transport.Guard, log *zap.Logger) {
	if addr, _ := r.LeaderWithID(); addr != "" || r.State() != raft.Follower {
		return // an election is under way or over; TimeoutNow would depose the winner
	}
	addr := d.LocalAddr()
	answer := make(chan raft.RPCResponse, 1)
	d.Deliver(raft.RPC{RespChan: answer, Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: d.EncodePeer(id, addr),
	}}})
	select {
	case a := <-answer:
		if a.Error != nil {
			log.Debug("could not start an election at once; waiting for the election timeout", zap.Error(a.Error))
		}
	case <-d.Closed():
	}
}
