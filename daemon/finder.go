package daemon

import (
	"context"
	"net"
	"strconv"
	"strings"

	"consul.internal/agent/identity"
)

// finder implements httpapi.Finder.
type finder struct {
	*identity.Keeper
	serverPort int
}

// Find tries the host of addr at this agent's ports.server. A port in addr may be for gossip, so it is tried second.
func (f finder) Find(ctx context.Context, addr string, wan bool) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	ports := []string{net.JoinHostPort(host, strconv.Itoa(f.serverPort))}
	if err == nil {
		ports = append(ports, addr)
	}
	return f.Keeper.Find(ctx, ports, wan)
}
