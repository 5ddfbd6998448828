package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
	"consul.internal/rpc/link"
)

const (
	// searchTimeout bounds the search for former servers, and each question to another site.
	searchTimeout = 8 * time.Second
	// serverPort is where a datacenter of -join is asked. That flag has the address of the WAN pool.
	serverPort = "8300"
	// believableEpoch leaves room for a later rebuild, whatever a stolen server claims.
	believableEpoch = trust.MaxEpoch / 2
)

// searchFormer returns an error if a former server of the site answers, here or at a site of -join, unless -force allows that.
// It returns the latest epoch that it has met. asking is the identity with which it asks other sites.
func (r *initRun) searchFormer(ctx context.Context, b *trust.Backup, asking *trust.Identity) (seen trust.Epoch, _ error) {
	see := func(epoch trust.Epoch) {
		if epoch < believableEpoch {
			seen = max(seen, epoch)
		}
	}
	search, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	var answering []string
	for _, s := range identity.FindServers(search, dialServer, b.Merged(), b.Site, b.Servers) {
		see(s.Epoch)
		answering = append(answering, fmt.Sprintf("server %s answers at %s", s.Name, s.Addr))
	}
	for _, addr := range r.join {
		out, err := inquire(ctx, asking, addr)
		switch {
		case errors.Is(err, fault.Denied):
			r.Say("Warning: the other sites will refuse this one, so use a later snapshot if you have one: %v", err)
		case err != nil:
			r.Say("Warning: could not ask whether another site reaches the former servers: %v", err)
		case out.Witness == enroll.ReachesFormer:
			answering = append(answering, addr+" reaches one of its servers")
			fallthrough
		default:
			see(out.Epoch)
		}
	}
	if len(answering) > 0 && !r.force {
		return 0, fmt.Errorf("%s has not lost all its servers: %s. Nothing was changed. A rebuild would revoke them, and take the site back "+
			"to the snapshot. Add -force if you want that, for example for a stolen server. docs/guides/rebuild.md shows how to rehearse",
			b.Site.Datacenter, strings.Join(answering, ", and "))
	}
	return seen, nil
}

// inquire asks the site at an address of -join.
func inquire(ctx context.Context, asking *trust.Identity, addr string) (*enroll.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	dial := identity.Dial(link.DialServer)
	if !asking.Self.Site.Branch {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			host = strings.Trim(addr, "[]")
		}
		dial, addr = dialServer, net.JoinHostPort(host, serverPort)
	}
	_, out, err := identity.Inquire(ctx, dial, asking, addr)
	return out, err
}

// dialServer connects as the agent does within the federation's own networks, without a proxy.
func dialServer(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
