// Package wire multiplexes RPC calls, catalog subscriptions and raft over a server's single TCP port, with or without TLS. The
// first byte of a connection selects the protocol.
//
// Before decoding any content, the server checks the number of connections from the peer's address, the time to the first byte and,
// where required, the TLS certificate or the gossip key (package keyed).
//
// A raft stream must also come from a server in the local datacenter. It begins with a hello
// that names the cluster and the intended node, so that no server joins the wrong cluster after addresses are reassigned. A
// connection to another datacenter begins with a cluster handshake for the same reason.
//
// The package neither retries nor pools connections. Callers own the connections they receive and must close them.
package wire
