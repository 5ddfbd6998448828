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
	"consul.internal/model/condition"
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
		p.found.Pass("leader", "%s", leader)
		return
	}
	text, problem := "none", condition.NoLeader
	if err != nil {
		p.noServer = true
		text, problem = fmt.Sprintf("none; this agent reaches no server: %v", err), condition.NoServer
	} else if peers, err := p.client.Status().PeersWithQueryOptions(q); err == nil {
		silent := slices.DeleteFunc(slices.Clone(peers), func(addr string) bool { return p.dial(ctx, addr) == nil })
		text, problem = "none; "+p.describePeers(peers, silent), situation.WithoutLeader(len(peers), silent)
	}
	p.found = slices.Insert(p.found, 0, condition.Condition{Problem: problem.Under("leader"), Text: text})
}

func (p *checker) describePeers(peers, silent []string) string {
	switch {
	case len(peers) == 0 && p.Server.BootstrapExpect > 0 && p.members != nil:
		return fmt.Sprintf("the cluster has not formed yet: %d of %d servers have joined", len(p.servers())+1, p.Server.BootstrapExpect)
	case len(peers) == 0:
		return "the cluster has not formed yet"
	case len(silent) == 0:
		return fmt.Sprintf("%d of %[1]d servers can be reached", len(peers))
	}
	return fmt.Sprintf("%d of %d servers can be reached, not %s", len(peers)-len(silent), len(peers), strings.Join(silent, ", "))
}

// failedMember returns the problem of a member that gossip reports as failed.
func (p *checker) failedMember(m *api.AgentMember) condition.Problem {
	node, remote, subject := m.Name, m.Tags["dc"], m.Name
	if slices.Contains(p.wan, m) {
		node = strings.TrimSuffix(m.Name, "."+remote)
	}
	if remote == p.Node.Datacenter {
		remote, subject = "", node
	}
	problem := condition.MemberFailed.With(m.Name)
	if p.enrolled {
		problem = condition.MachineAbsent.With(remote, node).Under("agent")
	}
	if !p.hasLeader { // the member may be needed to regain a quorum
		problem.OnlyIf, problem.Final = "", condition.Remedy{}
	}
	return problem.About(subject)
}

// membership reports failed members, and servers that are split across several raft clusters.
func (p *checker) membership(ctx context.Context) {
	blocked := p.blockedGossip(ctx)
	for _, m := range slices.Concat(p.members, p.wan) {
		if m.Status != memberFailed || blocked[m] {
			continue
		}
		p.found.Add(p.failedMember(m), "member %s at %s has failed", m.Name, m.Addr)
	}
	if all := command.Clusters(p.members); len(all) > 1 {
		p.found.Add(condition.TwoClusters.Under("cluster"),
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
		p.found.Add(condition.GossipKeyMissing,
			"this agent has not joined any other agent, although the gossip port is open at %s", open[0])
	case len(open) > 0:
		p.found.Add(condition.GossipKeyDiffers,
			"this agent has not joined any other agent, although the gossip port is open at %s", open[0])
	case !p.hasLeader:
		p.found.Add(condition.JoinUnreachable, "this agent is alone, and no retry_join address can be reached: %v", targets)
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
