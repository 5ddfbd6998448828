package judge

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/judge/model"
)

// This file has the neighbour: a second cluster in the LAN of a datacenter, as staging is beside production. It has the same datacenter
// name, the same tokens, and instances of the same service. neighbour_steps.go lets the two clusters meet, and apart judges G6.

const (
	// neighbourAge is how long the neighbour runs before an episode goes on. A cluster that is founded up to two minutes before
	// another's outage can be taken for its successor (a limit of G6).
	neighbourAge = 200 * time.Second
	// exposure is how long the judge watches two clusters that can meet. A pool dials its failed members every 30 s.
	exposure = 65 * time.Second
	// stagingService is a service that only the neighbour has.
	stagingService = "staging"
	// neighbourPlace is the D of the neighbour's instances; see address.
	neighbourPlace = model.Datacenters
)

// neighbour is the second cluster. It is built by hand, and has a remote datacenter, so that it has a WAN pool too. Its machines have no
// anchor, so no cut applies to them.
type neighbour struct {
	w              *world
	dc             model.Datacenter
	sameKey        bool       // it has the gossip key of the cluster, or neither has one
	server, client *machine   // in dc
	remote         *machine   // the only server of its other datacenter
	migrant        *machine   // a client agent that has come from the other cluster, whose catalog may keep the node; optional
	machines       []*machine // all, with those that an episode has added
}

// foundNeighbour starts a neighbour of the focus, and lets it grow old. With sameKey, only the cluster IDs tell the two apart. An enrolled
// cluster shares its key with nobody.
func foundNeighbour(w *world, sameKey bool) *neighbour {
	w.commands.Wait()
	n := &neighbour{w: w, dc: w.focus, sameKey: sameKey && !w.layout.Enrolled}
	w.note("        a neighbour of %s is founded; it has the same gossip key: %t", n.dc, n.sameKey)
	remote := dc1
	if n.dc == dc1 {
		remote = dc2
	}
	n.server, n.client, n.remote = n.add(n.dc, true), n.add(n.dc, false), n.add(remote, true)
	for _, m := range n.machines {
		n.start(m)
	}
	w.await(func() error {
		token := object{"SecretID": sharedToken, "TemplatedPolicies": []object{{"TemplateName": "builtin/dns"}}}
		if reply := request(w.t.Context(), n.server.agent, rootToken, http.MethodPut, "/v1/acl/token", token); reply.Code != http.StatusOK {
			return fmt.Errorf("%s takes no token: %d %s", n.server, reply.Code, reply.Body)
		}
		return nil
	})
	w.await(n.works)
	w.paused.Store(true)
	time.Sleep(neighbourAge)
	w.paused.Store(false)
	return n
}

// add returns an empty machine with a new address.
func (n *neighbour) add(dc model.Datacenter, server bool) *machine {
	m := n.w.unpluggedAside(fmt.Sprint("neighbour-", n.w.asides+1), dc)
	m.Server = server
	n.adopt(m)
	return m
}

// adopt makes a stopped machine one of the neighbour's.
func (n *neighbour) adopt(m *machine) {
	n.machines = append(n.machines, m)
	m.Presence = address(neighbourPlace, presenceBlock, len(n.machines))
	n.w.change(func() { n.w.beside = append(n.w.beside, m) })
}

// start starts an agent at the address of its interface. Its files are correct: they have the present addresses of its servers.
func (n *neighbour) start(m *machine) {
	m.closing.Wait()
	m.ip = m.nic.Load().String()
	m.host = n.w.net.Host(m.ip)
	m.host.Up()
	m.host.Thaw()
	m.args = append(n.w.hostArguments(m), n.arguments(m)...)
	n.w.note("        %s starts at %s; server: %t", m, m.ip, m.Server)
	if err := n.w.startAside(m); err != nil {
		n.w.abort(G6, "%v", err)
	}
}

func (n *neighbour) arguments(m *machine) []string {
	args := []string{"-node=" + m.node, "-datacenter=" + m.DC.String()}
	for _, s := range n.machines {
		switch {
		case !s.Server || s == m:
		case s.DC == m.DC:
			args = append(args, "-retry-join="+s.nic.Load().String())
		case m.Server:
			args = append(args, "-retry-join-wan="+s.nic.Load().String())
		}
	}
	if m.Server {
		args = append(args, "-server")
	}
	var management string
	if m == n.server || m == n.remote {
		args = append(args, "-bootstrap-expect=1")
		if m.DC == dc1 {
			management = fmt.Sprintf("initial_management = %q", rootToken)
		}
	}
	if !n.sameKey {
		args = append(args, "-encrypt="+gossipKey(-1))
	} else if n.w.layout.Encrypted {
		args = append(args, "-encrypt="+gossipKey(n.w.rotations))
	}
	return append(args, "-hcl", fmt.Sprintf(`
		primary_datacenter = %q
		acl {
			enabled = true
			default_policy = "deny"
			enable_token_replication = true
			tokens {
				agent = %q
				config_file_service_registration = %[2]q
				replication = %[2]q
				dns = %q
				%s
			}
		}
		services { name = %q, address = %q }
		services { name = %q, address = %[6]q }`, dc1, rootToken, sharedToken, management, model.PresenceService, m.Presence, stagingService))
}

// running returns the neighbour's machines whose agents run.
func (n *neighbour) running() []*machine {
	return slices.DeleteFunc(slices.Clone(n.machines), func(m *machine) bool { return n.w.running(m) == nil })
}

// end checks that both clusters work and stay apart, and stops the neighbour.
func (n *neighbour) end() {
	n.soon(poolLimit, func() error { return cmp.Or(n.works(), n.w.allHaveReturned(), n.w.catalogsHaveMachines()) })
	n.watch(exposure / 2)
	n.w.note("        the neighbour is switched off")
	for _, m := range n.running() {
		n.w.stopAside(m)
	}
}

// watch demands for some time that the clusters are apart.
func (n *neighbour) watch(d time.Duration) { n.w.during(G6, d, n.apart) }

// soon repeats try until it succeeds, for limit at most. The clusters must stay apart meanwhile.
func (n *neighbour) soon(limit time.Duration, try func() error) {
	n.w.by(G6, n.w.now()+limit, func() error {
		n.watch(0)
		return try()
	})
}

// works returns an error unless each running agent of the neighbour gives the instances of all of them as current answers.
func (n *neighbour) works() error {
	for _, at := range n.running() {
		for _, m := range n.running() {
			a, err := askFor(at, fmt.Sprintf("%s.service.%s", stagingService, m.DC))
			if err != nil || a.Stale || !slices.Contains(a.Addrs, m.Presence) {
				return fmt.Errorf("%s answers %s with %v (error: %v), want the instance of %s", at, a.Name.Text, a, err, m)
			}
		}
	}
	return nil
}

// apart returns an error if a running agent has something of the other cluster: a live member, a node in its catalog, or an instance in
// its answers. An agent that the other cluster has taken shows up in all three.
func (n *neighbour) apart() error {
	for _, m := range slices.Concat(n.w.active(), n.machines) {
		if n.w.running(m) == nil {
			continue
		}
		if err := cmp.Or(n.checkPools(m), n.checkCatalog(m), n.checkAnswers(m)); err != nil {
			return err
		}
	}
	return nil
}

// owns reports whether a node name is the neighbour's.
func (n *neighbour) owns(node string) bool {
	return slices.ContainsFunc(n.machines, func(m *machine) bool { return m.node == node })
}

func (n *neighbour) checkPools(m *machine) error {
	for _, member := range liveMembers(m.agent) {
		if node, _, _ := strings.Cut(member, "."); n.owns(node) != n.owns(m.node) {
			return fmt.Errorf("the pools have merged: %s lists %s of the other cluster as alive", m, member)
		}
	}
	return nil
}

func (n *neighbour) checkCatalog(m *machine) error {
	if !m.Server {
		return nil
	}
	_, nodes := m.agent.Store.State().Inventory(nil).Nodes("")
	for _, node := range nodes {
		migrates := n.migrant != nil && node.Name == n.migrant.node
		if !migrates && n.owns(node.Name) != n.owns(m.node) {
			return fmt.Errorf("the catalog of %s has the node %s of the other cluster", m, node.Name)
		}
	}
	return nil
}

func (n *neighbour) checkAnswers(m *machine) error {
	isForeign := func(addr netip.Addr) bool { return (datacenterOf(addr) == neighbourPlace) != n.owns(m.node) }
	for _, service := range []string{model.PresenceService, stagingService} {
		a, err := askFor(m, fmt.Sprintf("%s.service.%s", service, n.dc))
		if err != nil || slices.ContainsFunc(a.Addrs, isForeign) {
			return fmt.Errorf("%s answers %s with %v (error: %v), want no instance of the other cluster", m, a.Name.Text, a, err)
		}
	}
	return nil
}

// liveMembers returns the names of the live members of an agent's pools. Those of the WAN pool end in their datacenter.
func liveMembers(agent *Agent) (names []string) {
	members := agent.Pools.LAN().Members()
	if wan := agent.Pools.WAN(); wan != nil {
		members = append(members, wan.Members()...)
	}
	for _, m := range members {
		if m.Status == gossip.StatusAlive {
			names = append(names, m.Name)
		}
	}
	return names
}

// askFor returns the answer of a running agent for a name below the domain.
func askFor(m *machine, name string) (*model.Answer, error) {
	a := &model.Answer{Name: &model.Name{Text: name + ".consul."}}
	return a, dig(m.agent, a)
}
