// Package federation routes RPCs to a server that can handle them.
//
// Router is every agent's rpc.Caller and rpc.Streamer. On a server, it tries the in-process
// server, then the leader, then other servers that may be able to reach the leader. On a client
// agent, it uses one preferred server and fails over to the next. It waits a limited time for a
// leader, and retries calls when it is safe to do so.
//
// A client agent sends calls for a remote datacenter to its local servers. A server sends them
// to the nearest responsive server in that datacenter or, failing that, relays them through
// another server. The first comment of routes.go explains that choice.
//
// The caller supplies the server list through SetServers. The package neither discovers servers
// nor executes operations.
package federation
