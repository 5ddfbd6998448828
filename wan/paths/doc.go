// Package paths decides how a server reaches another server of the WAN pool: directly, over a link, or forwarded by a hub. It does
// not choose which server gets a call or a session; federation.Router does.
//
// Gossip normally needs UDP and TCP on its own port. It is tunneled through the server port or a link instead if:
//   - the receiver has a placeholder address (gossip.Placeholder)
//   - the sender only dials out
//   - the receiver does not answer over UDP
//
// Paths wraps the WAN pool's network, so the gossip library is unaware of the tunneling.
//
// A server forwards packets and connections only to members of the pool. Traffic that did not arrive over a link may come from an
// untrusted sender, so it is forwarded only into links.
package paths
