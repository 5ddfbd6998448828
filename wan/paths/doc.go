// Package paths decides how a server reaches another server of the WAN pool: directly, over a link, or forwarded by a hub.
// Which server gets a call or a session is the decision of federation.Router.
//
// Gossip needs UDP and TCP at a port of its own. Where that is not possible, it travels to the server port instead, or over
// a link: to a server with a placeholder address (gossip.Placeholder), from a server that only dials out, and to a server
// that does not answer over UDP. Paths wraps the network of the WAN pool for that, so the gossip library knows nothing of it.
//
// A server forwards packets and connections only to members of the pool. What has not come over a link may come from a
// stranger, and is forwarded only into links.
package paths
