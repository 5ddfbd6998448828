package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
)

// This file contains the logic of "consul init -restore". The command adds only the file handling.

const (
	// commandTimeout bounds the command's search for former servers, and each inquiry to another site.
	commandTimeout = 8 * time.Second
	// serverPort is the port on which a datacenter given by -join is queried. The flag itself gives an address in the WAN pool.
	serverPort = "8300"
	// believableEpoch leaves room for a later rebuild, whatever a stolen server claims.
	believableEpoch = trust.MaxEpoch / 2
)

// Recovery is a request to rebuild a site that has lost all its servers.
type Recovery struct {
	Backup        *trust.Backup
	Name, Primary string
	Join          []string
	Force         bool
	// Dial connects within the federation's own networks. DialHub is for a branch, and may use a proxy.
	Dial, DialHub Dial
	Warn          func(text string)
}

// Recover returns the first server of the rebuilt site. The error has the kind fault.Conflict if a former server answers.
func Recover(ctx context.Context, r Recovery) (*EnrolResult, error) {
	// This identity is used only for inquiries. It has the latest epoch, so that no site mistakes it for a former server.
	asking, err := trust.Recover(r.Backup, trust.Recovery{Name: r.Name, Seen: trust.MaxEpoch}, time.Now())
	if err != nil {
		return nil, err
	}
	e, err := r.placeInFederation(asking)
	if err != nil {
		return nil, err
	}
	seen, err := r.searchFormer(ctx, asking)
	if err != nil {
		return nil, err
	}
	if e.Identity, err = trust.Recover(r.Backup, trust.Recovery{Name: r.Name, Seen: seen, Force: r.Force}, time.Now()); err != nil {
		return nil, err
	}
	return e, nil
}

// placeInFederation adds what a snapshot lacks: the primary datacenter, and how to reach the other sites.
func (r Recovery) placeInFederation(id *trust.Identity) (*EnrolResult, error) {
	own, sites := id.Self.Site, id.Ledger.Sites()
	e := &EnrolResult{Primary: cmp.Or(r.Primary, own.Datacenter), FoundsSite: true, Join: r.Join}
	others := slices.ContainsFunc(sites, func(s trust.Site) bool { return s != own && !s.Branch })
	switch {
	case others && (r.Primary == "" || len(r.Join) == 0):
		return nil, fmt.Errorf("%s is one of several datacenters: name the primary with -primary, and a server of another with -join", own.Datacenter)
	case !slices.ContainsFunc(sites, func(s trust.Site) bool { return s.Datacenter == e.Primary && !s.Branch }):
		return nil, fmt.Errorf("the snapshot contains no datacenter %q that can be the primary: check -primary", e.Primary)
	case own.Branch:
		e.Hubs = r.Join
	}
	for _, hub := range e.Hubs {
		if gossip.CheckHostPort(hub) != nil {
			return nil, fmt.Errorf("-join=%s is not the address of a hub: give it as HOST:PORT", hub)
		}
	}
	return e, nil
}

// searchFormer returns an error if this machine or a site given by -join can reach a former server of the site, unless -force allows that.
// It returns the latest epoch that it has seen. asking is the identity that it uses to query other sites.
func (r Recovery) searchFormer(ctx context.Context, asking *trust.Identity) (seen trust.Epoch, _ error) {
	see := func(epoch trust.Epoch) {
		if epoch < believableEpoch {
			seen = max(seen, epoch)
		}
	}
	search, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var answering []string
	for _, s := range FindServers(search, r.Dial, r.Backup.Merged(), r.Backup.Site, r.Backup.Servers) {
		see(s.Epoch)
		answering = append(answering, fmt.Sprintf("server %s answers at %s", s.Name, s.Addr))
	}
	for _, addr := range r.Join {
		out, err := r.inquire(ctx, asking, addr)
		switch {
		case errors.Is(err, fault.Denied):
			r.Warn("the other sites will refuse this one, so use a later snapshot if you have one: " + err.Error())
		case err != nil:
			r.Warn("could not ask whether another site reaches the former servers: " + err.Error())
		case out.Witness == enroll.ReachesFormer:
			answering = append(answering, addr+" reaches one of its servers")
			fallthrough
		default:
			see(out.Epoch)
		}
	}
	if len(answering) > 0 && !r.Force {
		return 0, fault.Newf(fault.Conflict, "%s has not lost all its servers: %s. Nothing was changed. A rebuild would revoke them, "+
			"and take the site back to the snapshot. Add -force if you want that, for example for a stolen server. "+
			"docs/guides/rebuild.md shows how to rehearse", r.Backup.Site.Datacenter, strings.Join(answering, ", and "))
	}
	return seen, nil
}

// inquire queries the site at an address given by -join.
func (r Recovery) inquire(ctx context.Context, asking *trust.Identity, addr string) (*enroll.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	dial := r.DialHub
	if !asking.Self.Site.Branch {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			host = strings.Trim(addr, "[]")
		}
		dial, addr = r.Dial, net.JoinHostPort(host, serverPort)
	}
	_, out, err := Inquire(ctx, dial, asking, addr)
	return out, err
}
