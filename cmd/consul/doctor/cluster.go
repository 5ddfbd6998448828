package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/gossip"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
)

const (
	// maxClockDifference is the tolerated clock skew between servers. Skew is measured with the
	// HTTP Date header, which has a resolution of one second.
	maxClockDifference = 2 * time.Second
	// maxRoundTrip is the round-trip time between servers that raft's timers allow with
	// raft_multiplier 1.
	maxRoundTrip = 200 * time.Millisecond
	// maxMultiplier is the highest valid value of raft_multiplier.
	maxMultiplier = 10
	// httpTimeout bounds a request to another server.
	httpTimeout = 2 * time.Second
	// wanProbeInterval is the default of gossip_wan.probe_interval.
	wanProbeInterval = 2 * time.Second
	// minProbeWait and maxProbeWait bound the wait for the first probe from a remote datacenter.
	minProbeWait, maxProbeWait = 15 * time.Second, time.Minute
)

// Values of AgentMember.Status.
const (
	memberAlive   = 1
	memberLeaving = 2
	memberLeft    = 3
	memberFailed  = 4
)

// servers returns the live servers in the local datacenter, excluding this node.
func (p *checker) servers() (out []*api.AgentMember) {
	for _, m := range p.members {
		if m.Tags["role"] == "consul" && m.Name != p.Node.Name && m.Status == memberAlive {
			out = append(out, m)
		}
	}
	return out
}

// remoteClocks compares the local clock with the other servers' clocks, using the Date header of
// their HTTP responses.
func (p *checker) remoteClocks(ctx context.Context) {
	if p.self == nil || p.Ports.HTTP <= 0 || len(p.servers()) == 0 {
		return
	}
	client := &http.Client{Transport: p.web, Timeout: httpTimeout}
	compared, good := 0, true
	for _, m := range p.servers() {
		off, err := p.clockDifference(ctx, client, "http://"+net.JoinHostPort(m.Addr, strconv.Itoa(p.Ports.HTTP))+"/v1/status/leader")
		if err != nil {
			continue // most servers accept HTTP on loopback only
		}
		compared++
		if off.Abs() > maxClockDifference {
			good = false
			p.found.Add(condition.ClockDrifts, "the clock of %s differs from this one by %s", m.Name, off.Round(time.Second))
		}
	}
	switch {
	case compared == 0:
		p.found.Pass("clock", "not compared: no other server accepts HTTP requests from this machine")
	case good:
		p.found.Pass("clock", "agrees with %d of %d other servers (the others do not accept HTTP requests from this machine)",
			compared, len(p.servers()))
	}
}

// clockDifference returns the clock offset of the server at url. It is positive if that server is
// ahead of the local clock.
func (p *checker) clockDifference(ctx context.Context, client *http.Client, url string) (time.Duration, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	before := p.now()
	resp, err := client.Do(req)
	if err != nil {
		return 0, err
	}
	if err := resp.Body.Close(); err != nil {
		return 0, err
	}
	there, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return 0, err
	}
	here := before.Add(p.now().Sub(before) / 2)
	return there.Add(time.Second / 2).Sub(here), nil
}

// roundTrips checks that the round-trip times between servers, as measured by gossip, are short
// enough for raft's timeouts.
func (p *checker) roundTrips(ctx context.Context) {
	if !p.hasLeader || len(p.servers()) == 0 {
		return
	}
	entries, _, err := p.client.Coordinate().Nodes(new(api.QueryOptions).WithContext(ctx))
	if err != nil {
		p.found.Add(condition.RoundTripsUnknown, "could not read the round-trip times between servers: %v", err)
		return
	}
	names := map[string]bool{}
	for _, m := range p.members {
		if m.Tags["role"] == "consul" {
			names[m.Name] = true
		}
	}
	entries = slices.DeleteFunc(entries, func(e *api.CoordinateEntry) bool { return !names[e.Node] || e.Coord == nil })
	var worst time.Duration
	var a, b string
	for i, x := range entries {
		for _, y := range entries[:i] {
			if !x.Coord.IsCompatibleWith(y.Coord) {
				continue
			}
			if d := x.Coord.DistanceTo(y.Coord); d > worst {
				worst, a, b = d, y.Node, x.Node
			}
		}
	}
	good := maxRoundTrip * time.Duration(max(p.Raft.Multiplier, 1))
	switch {
	case worst > good:
		need := min(int((worst+maxRoundTrip-1)/maxRoundTrip), maxMultiplier)
		p.found.Add(condition.ServersFarApart.With(strconv.Itoa(need)),
			"the round-trip time is %s between %s and %s, but raft_multiplier = %d allows only %s",
			worst.Round(time.Millisecond), a, b, max(p.Raft.Multiplier, 1), good)
	case worst > 0:
		p.found.Pass("raft", "the longest round-trip time between servers is %s", worst.Round(time.Microsecond))
	}
}

// datacenters checks connectivity in both directions between this server and each remote
// datacenter. A relay may carry either direction.
func (p *checker) datacenters(ctx context.Context) {
	remote := map[string][]*api.AgentMember{}
	dials := slices.ContainsFunc(p.wan, func(m *api.AgentMember) bool { return m.Tags["dc"] == p.Node.Datacenter && onlyDials(m) })
	for _, m := range p.wan {
		linked := dials || onlyDials(m) // p.federation checks datacenters that use federation.link
		if dc := m.Tags["dc"]; dc != "" && dc != p.Node.Datacenter && m.Status != memberLeft && !linked {
			remote[dc] = append(remote[dc], m)
		}
	}
	// A server probes one member per interval, so it reaches a new member within two rounds.
	rounds := 2 * time.Duration(len(p.wan)) * cmp.Or(p.Gossip.WAN.ProbeInterval, wanProbeInterval)
	deadline := p.now().Add(min(max(rounds, minProbeWait), maxProbeWait))
	for _, dc := range slices.Sorted(maps.Keys(remote)) {
		before := len(p.found)
		relayed := p.checkOutwardPath(ctx, dc, remote[dc])
		if p.found.CauseOf(condition.Problem{Subjects: []string{dc}, Follows: []condition.Code{
			condition.NoReturnPath.Code, condition.DatacenterUnreachable.Code, condition.NotAMember.Code,
		}}) != "" {
			continue // the agent has said why
		}
		relayedBack := p.checkReturnPath(ctx, dc, relayed, deadline)
		switch {
		case len(p.found) > before:
		case relayed || relayedBack:
			p.found.Pass("wan", "the connection with %s works in both directions, through a relay", dc)
		default:
			p.found.Pass("wan", "the connection with %s works in both directions (%d servers)", dc, len(remote[dc]))
		}
	}
}

// checkOutwardPath checks that this server can connect to the servers of dc. It reports whether dc is reached through a relay, in
// which case closed ports are not a fault.
func (p *checker) checkOutwardPath(ctx context.Context, dc string, servers []*api.AgentMember) (relayed bool) {
	if isRelayed(statusOf(p.overview, dc)) {
		return true
	}
	before, reached := len(p.found), false
	for _, m := range servers {
		reached = p.dialServer(ctx, m) || reached
	}
	if p.overview != nil || reached {
		return false
	}
	if _, err := p.measuredBy(ctx, dc); err != nil {
		return false
	}
	p.found = p.found[:before] // drop the dial faults: the call succeeded, so it went through a relay
	return true
}

// onlyDials reports whether a member of the WAN pool only makes outbound connections, because it has federation.link set.
func onlyDials(m *api.AgentMember) bool {
	a, err := netip.ParseAddr(m.Addr)
	return err == nil && gossip.IsPlaceholder(a) && m.Tags[gossip.TagReach] == ""
}

// dialServer connects to the gossip port and the server port of m. UDP, which gossip also
// needs, is not checked. It reports whether any port is open.
func (p *checker) dialServer(ctx context.Context, m *api.AgentMember) (reached bool) {
	if at := m.Tags[gossip.TagReach]; at != "" {
		err := p.dial(ctx, at)
		if err != nil {
			p.found.Add(condition.RemotePortNotForwarded, "%s cannot be reached at %s: %v", m.Name, at, err)
		}
		return err == nil
	}
	ports := []string{strconv.Itoa(int(m.Port))}
	if port := m.Tags["port"]; port != "" {
		ports = append(ports, port)
	}
	for _, port := range ports {
		at := net.JoinHostPort(m.Addr, port)
		err := p.dial(ctx, at)
		if errors.Is(err, syscall.ECONNREFUSED) { // the machine has replied, so the path is open
			p.found.Add(condition.RemoteServerStopped.About(m.Name, m.Tags["dc"]), "%s refuses connections at %s", m.Name, at)
			continue
		}
		if err != nil {
			p.found.Add(condition.RemotePortBlocked.With(strconv.Itoa(int(m.Port)), p.Addresses.AdvertiseWAN.String(), at).About(m.Tags["dc"]),
				"%s cannot be reached at %s: %v", m.Name, at, err)
			continue
		}
		reached = true
	}
	return reached
}

// measuredBy reports whether the servers of dc have measured the round-trip time to
// this server. They can only do so if this server answers their probes.
func (p *checker) measuredBy(ctx context.Context, dc string) (bool, error) {
	var seen []api.CoordinateDatacenterMap
	_, err := p.client.Raw().Query("/v1/coordinate/datacenters", &seen, (&api.QueryOptions{Datacenter: dc}).WithContext(ctx))
	return slices.ContainsFunc(seen, func(d api.CoordinateDatacenterMap) bool {
		return d.Datacenter == p.Node.Datacenter && slices.ContainsFunc(d.Coordinates, func(e api.CoordinateEntry) bool {
			return e.Node == p.Node.Name || e.Node == p.Node.Name+"."+p.Node.Datacenter
		})
	}), err
}

// checkReturnPath checks that the servers of dc can reach this server, and reports whether they use a relay to do so. relayed says
// whether this server reaches dc through a relay. With a relay in either direction, the check passes if dc has current catalog data
// of the local datacenter.
func (p *checker) checkReturnPath(ctx context.Context, dc string, relayed bool, deadline time.Time) (relayedBack bool) {
	var err, unasked error
	var measured bool
	decided := p.await(ctx, deadline, func() bool {
		if measured, err = p.measuredBy(ctx, dc); err != nil {
			return true
		}
		var there *condition.Overview
		there, unasked = p.overviewOf(ctx, dc)
		back := statusOf(there, p.Node.Datacenter)
		relayedBack = isRelayed(back)
		if back.Path == condition.PathNone { // gossip probes may pass a firewall that blocks TCP connections
			return false
		}
		if measured || relayedBack {
			return true
		}
		return relayed && (unasked != nil || back.State.Current())
	})
	switch {
	case err != nil:
		p.found.Add(condition.DatacenterSilent.About(dc), "%s does not answer: %v", dc, err)
	case relayed && !measured && unasked != nil:
		p.found.Add(condition.RightMissing.Under("wan").With("operator:read"),
			"%s answers through a relay, but the return path could not be checked: %v", dc, unasked)
	}
	if decided {
		return relayedBack
	}
	advice := fmt.Sprintf("allow TCP and UDP from there to %s port %d, and TCP to port %d; behind NAT, set advertise_addr_wan",
		p.Addresses.AdvertiseWAN, p.Ports.SerfWAN, p.Ports.Server)
	for _, m := range p.wan {
		if at := m.Tags[gossip.TagReach]; at != "" && m.Name == p.Node.Name+"."+p.Node.Datacenter {
			advice = fmt.Sprintf("forward TCP from %s to port %d of this server", at, p.Ports.Server)
		}
	}
	advice += fmt.Sprintf(`; if %s has forgotten this datacenter, "consul status" there shows how to add it again`, dc)
	if measured {
		p.found.Add(condition.NoReturnPath.Detailed(advice+"; consul federation status -datacenter="+shell.Word(dc)+" shows other causes"),
			"%s has no path to this datacenter", dc)
		return false
	}
	p.found.Add(condition.NoReturnPath.Detailed(advice),
		"the servers of %s do not reach this server: they have no round-trip time for it", dc)
	return false
}

// protections checks whether ACLs and gossip encryption are enabled.
func (p *checker) protections(context.Context) {
	if p.ACL.Enabled {
		p.found.Pass("acl", "on, default_policy is %s", p.ACL.DefaultPolicy)
		if p.ACL.DefaultAllow() {
			p.found.Add(condition.ACLAllows, "requests without a token have all rights")
		}
	} else {
		p.found.Add(condition.ACLOff, "off: everybody who can connect to the agent can read and change everything")
	}
	if p.enrolled || p.hasGossipKey() {
		p.gossipVerification()
		return
	}
	p.found.Add(condition.GossipUnencrypted, "is not encrypted: everybody who can connect to its port can join")
}

func (p *checker) hasGossipKey() bool {
	_, err := os.Stat(filepath.Join(p.Paths.DataDir, "serf", "local.keyring"))
	return p.Gossip.Key != "" || (p.Paths.DataDir != "" && err == nil)
}

// gossipVerification reports settings that allow unencrypted gossip even though a key is set. It
// checks both the configuration files and the running agent.
func (p *checker) gossipVerification() {
	before := len(p.found)
	for _, s := range []struct {
		key, running, effect string
		on                   bool
	}{
		{"encrypt_verify_outgoing", "GossipVerifyOutgoing", "this agent sends plain text", p.Gossip.VerifyOutgoing},
		{"encrypt_verify_incoming", "GossipVerifyIncoming",
			"this agent accepts messages from anybody without the key", p.Gossip.VerifyIncoming},
	} {
		if running, known := p.self["DebugConfig"][s.running].(bool); !s.on || (known && !running) {
			p.found.Add(condition.GossipUnverified.With(s.key), "%s is false: %s", s.key, s.effect)
		}
	}
	if len(p.found) == before {
		p.found.Pass("gossip", "is encrypted")
	}
}
