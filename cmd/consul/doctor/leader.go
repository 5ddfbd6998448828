package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/shell"
)

// electionTime is how long to wait for a leader before reporting a fault.
const electionTime = 3 * time.Second

// await calls done once a second until it returns true or the deadline has passed.
func (p *checker) await(ctx context.Context, deadline time.Time, done func() bool) bool {
	for !done() {
		if ctx.Err() != nil || !p.now().Before(deadline) {
			return false
		}
		p.sleep(time.Second)
	}
	return true
}

// leader checks that the cluster has a leader; the request needs no token. A missing leader is
// listed first, because it explains most other findings.
func (p *checker) leader(ctx context.Context) {
	if !p.answers {
		return
	}
	q := new(api.QueryOptions).WithContext(ctx)
	var leader string
	var err error
	p.hasLeader = p.await(ctx, p.now().Add(electionTime), func() bool {
		leader, err = p.client.Status().LeaderWithQueryOptions(q)
		return leader != ""
	})
	if p.hasLeader {
		p.ok("leader", "%s", leader)
		return
	}
	text, cure := "none",
		`start the missing servers; if most are lost for good, see "Most servers are lost" in docs/guides/recovery.md. `+
			"Do not delete any data directory"
	if err != nil {
		p.noServer = true
		text = fmt.Sprintf("none; this agent reaches no server: %v", err)
		cure = `start the servers (docs/guides/recovery.md); if they run, see "joining" below, and allow TCP to their ports.server`
		if p.enrolled || p.self == nil { // without servers, an agent does not say whether it is enrolled
			cure += "; " + situation.JoinAgain
		}
	} else if peers, err := p.client.Status().PeersWithQueryOptions(q); err == nil && len(peers) == 0 {
		text = "none; the cluster has not formed yet"
		if p.Server.BootstrapExpect > 0 && p.members != nil {
			text += fmt.Sprintf(": %d of %d servers have joined", len(p.servers())+1, p.Server.BootstrapExpect)
		}
		cure = `start as many servers as bootstrap_expect says, and list them in retry_join on each; ` +
			`see "Forming" in docs/guides/cluster-by-hand.md, or docs/guides/recovery.md if it has run before`
	} else if err == nil {
		silent := slices.DeleteFunc(slices.Clone(peers), func(addr string) bool { return p.dial(ctx, addr) == nil })
		text = fmt.Sprintf("none; %d of %d servers can be reached", len(peers)-len(silent), len(peers))
		if len(silent) > 0 {
			text += ", not " + strings.Join(silent, ", ")
		}
		if 2*len(silent) < len(peers) {
			cure = `that is a majority, so read the servers' logs for refused connections (certificates, firewalls); see "Find the cause" in docs/guides/recovery.md`
		}
	}
	if p.trust.Awaited != nil {
		cure = `see "bootstrap" below`
	}
	if p.trust.OlderServer != "" {
		cure = `a server's disk seems to have been put back; see "enrolment" below`
	}
	if p.hasWrongClock() {
		cure = `a wrong clock makes TLS fail, so correct the clock first; see "clock" below`
	}
	if r, err := p.room(p.Paths.DataDir); p.Server.Enabled && err == nil && (r.bytes < minSpace || r.files < minInodes) {
		cure = `this server's disk is full, so free some space first; see "data" below`
	}
	if len(p.lostAddresses()) > 0 {
		cure = `this machine has lost an advertised address, so fix that first; see "addresses" below`
	}
	p.found = slices.Insert(p.found, 0, Finding{"leader", Fault, text, cure})
}

// membership reports failed members, and servers that are split across several raft clusters.
func (p *checker) membership(ctx context.Context) {
	blocked := p.blockedGossip(ctx)
	for _, m := range slices.Concat(p.members, p.wan) {
		if m.Status != memberFailed || blocked[m] {
			continue
		}
		cure := "check that machine"
		if p.hasLeader { // without a leader, the member may be needed to regain a quorum
			cure += "; if it will not return: consul force-leave " + shell.Args(m.Name)
		}
		p.advise("agent", cure, "member %s at %s has failed", m.Name, m.Addr)
	}
	if all := command.Clusters(p.members); len(all) > 1 {
		p.fault("cluster",
			`choose the cluster to keep; save a snapshot of each other cluster, and restart its servers with an empty data directory; `+
				`see "Two clusters in one pool" in docs/guides/cluster.md`,
			"the servers form %d separate clusters, each with its own data: %s", len(all), strings.Join(all, " and "))
	}
}

// alone reports whether the agent is running and sees no other live member. It uses the agent's member counts, because ACLs may
// filter the member list. If the counts are unavailable because no server can verify the token, the agent counts as alone.
func (p *checker) alone() bool {
	stats, ok := p.self["Stats"]["serf_lan"].(map[string]any)
	if !ok {
		return p.noServer
	}
	count := func(name string) int {
		n, _ := strconv.Atoi(fmt.Sprint(stats[name])) // a missing count is 0
		return n
	}
	return count("members")-count("failed")-count("left") == 1
}

// isolation diagnoses an agent that has not joined any retry_join address. It reports whether it
// found a fault.
func (p *checker) isolation(ctx context.Context, targets []netip.AddrPort) bool {
	targets = slices.DeleteFunc(targets, func(a netip.AddrPort) bool {
		if int(a.Port()) != p.Ports.SerfLAN {
			return false
		}
		configured := a.Addr() == p.Addresses.AdvertiseLAN || a.Addr() == p.Addresses.Bind
		return configured || (p.Addresses.Bind.IsUnspecified() && slices.Contains(p.own(), a.Addr().String()))
	})
	if len(targets) == 0 || !p.alone() || len(p.lostAddresses()) > 0 || p.hasWrongClock() || p.trust.OlderServer != "" {
		return false
	}
	open := p.reachableOf(ctx, targets)
	switch {
	case len(open) > 0 && p.enrolled:
		p.fault("joining", `the agent probably lacks the gossip key, which it fetches over the server port: `+
			`check that it can reach that port, and that "consul machines" on a server lists this machine`,
			"this agent has not joined any other agent, although the gossip port is open at %s", open[0])
	case len(open) > 0:
		p.fault("joining",
			`the agent probably has a different gossip key; its log shows the reason. Run "consul keyring -list" on a member, `+
				`set encrypt to that key, and restart the agent; see "Encrypting gossip" in docs/guides/cluster-by-hand.md`,
			"this agent has not joined any other agent, although the gossip port is open at %s", open[0])
	case !p.hasLeader:
		p.fault("joining",
			`start the agents there, allow TCP and UDP to that port, or correct retry_join; see "Forming" in docs/guides/cluster-by-hand.md`,
			"this agent is alone, and no retry_join address can be reached: %v", targets)
	default: // the first server of a cluster that will grow
		return false
	}
	return true
}

// reachableOf returns the addresses that accept connections. It dials them concurrently, because
// each unreachable host takes dialTimeout to fail.
func (p *checker) reachableOf(ctx context.Context, addrs []netip.AddrPort) []netip.AddrPort {
	open := make([]netip.AddrPort, len(addrs))
	var wg sync.WaitGroup
	for i, a := range addrs {
		wg.Go(func() {
			if p.dial(ctx, a.String()) == nil {
				open[i] = a
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(open, func(a netip.AddrPort) bool { return !a.IsValid() })
}
