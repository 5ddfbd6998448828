package lan

import (
	"consul.internal/gossip"
)

// Types that the LAN and the WAN pool share.
type (
	// Identity is the information that this agent advertises in its gossip tags.
	Identity = gossip.Identity
	// Server describes a server, as parsed from its gossip tags.
	Server = gossip.ServerMember
	// Member describes any agent in the pool, client or server.
	Member = gossip.AgentMember
)

// Values of the "role" tag.
const (
	RoleServer = gossip.RoleServer
	RoleClient = gossip.RoleClient
)

// NotServer is the error that ParseServer returns for a client agent.
const NotServer = gossip.NotServer

// ParseServer extracts a Server from m's gossip tags.
func ParseServer(m gossip.Member) (Server, error) { return gossip.ParseServer(m) }
