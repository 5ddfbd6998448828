package federation

import (
	"net"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// Permit returns an authorization check for the operations that only servers of the local datacenter may call: removing or demoting
// a server, and pinging, asking or listing agents. These operations carry no ACL token, so the TLS certificate or the gossip key decides, as
// it does for raft. requireServer checks that.
func Permit(requireServer func(net.Conn) error) func(c net.Conn, operation string) error {
	return func(c net.Conn, operation string) error {
		switch operation {
		case rpc.RaftLeave.Name, rpc.RaftDemote.Name, rpc.RaftHistory.Name, rpc.PoolPing.Name, rpc.PoolConnected.Name,
			rpc.InquireServer.Name:
		default:
			return nil
		}
		if err := requireServer(c); err != nil {
			return fault.Newf(fault.Denied,
				"%s needs the gossip key of this datacenter or, with TLS, the certificate of a server of this datacenter "+
					"(\"consul tls cert create -server\"): %w",
				operation, err)
		}
		return nil
	}
}
