package judge

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/catalog"
	"consul.internal/test/judge/model"
)

// This file restarts a client agent in another datacenter, and a server as a client agent. Each must stop counting as what it was, and
// must be able to return (G6).
//
// Without enrolment, the operator edits the files and restarts the agent. An enrolled agent refuses to start with such files, so the
// operator revokes the machine and enrols it again (docs/guides/revoke.md, "Enrol a machine again").

const (
	// departureLimit is how long a datacenter may give out the services of an agent that runs elsewhere. It is the limit of R5 for a
	// dead machine, after the wait for an announced restart.
	departureLimit = 16 * time.Second
	// demotionWait is how long a server must be silent at its raft address before the leader takes its vote.
	demotionWait = 10 * time.Second
)

// conversion is a machine of the layout that runs as another agent for some time. For package model, which knows one role and one
// datacenter for each machine, it is down meanwhile.
type conversion struct {
	*world
	original *machine
	// converted is a client agent with the node name, the address and the disk of original. It has only extraService in its files.
	converted *machine
}

// moveClient restarts a client agent in another datacenter, and later in its own.
func moveClient(w *world) {
	w.commands.Wait()
	sites := w.layout.unlinked()
	w.random.Shuffle(len(sites), func(i, j int) { sites[i], sites[j] = sites[j], sites[i] })
	w.focus = sites[0]
	c := &conversion{world: w, original: pick(w.random, w.clients(w.focus))}
	restore := c.convert(clientChangesSite, sites[1])
	c.checkDeparture(c.original, model.PresenceService, c.original.Presence)
	w.by(G6, w.now()+followLimit, c.isServing)
	w.sleep(0, 12)
	restore()
	c.checkDeparture(c.converted, extraService, *c.converted.nic.Load())
	w.by(G6, w.now()+followLimit, func() error { return w.catalogHas(c.original) })
}

// demoteServer restarts one of three servers as a client agent, and later as a server.
func demoteServer(w *world) {
	w.commands.Wait()
	servers := w.shuffledServers()
	c, remaining := &conversion{world: w, original: servers[0]}, servers[1:]
	defer w.confirmClaims()() // the site may have missed a new root when it revoked or enrolled the server
	former := c.original.id()
	restore := c.convert(serverBecomesClient, w.focus)
	w.majorityTakesWrites(remaining[0])
	w.by(G6, w.now()+demotionWait+recoveryLimit, func() error {
		for _, m := range remaining {
			if slices.Contains(m.voters(), former) {
				return fmt.Errorf("%s runs as a client agent, and is still a voter at %s", c.original, m)
			}
		}
		return cmp.Or(c.isListedAsServer(false), c.isServing())
	})
	w.sleep(0, 12)
	w.majorityTakesWrites(remaining[1])
	restore()
	w.by(G6, w.now()+2*recoveryLimit, func() error { return cmp.Or(w.allVote(), c.isListedAsServer(true)) })
}

// convert stops the original, and starts it as a client agent of a datacenter. The undo reverses that.
func (c *conversion) convert(kind string, dc model.Datacenter) undo {
	m := c.original
	return c.take(kind, []*machine{m}, func(*machine) {
		c.stop(m)
		if c.layout.Enrolled || (!m.Server && c.random.IntN(3) == 0) {
			c.erase(m) // "consul enroll" moves the data aside
		}
		if c.layout.Asked && dc != m.DC { // package model takes an instance's address for the name of its datacenter
			c.moveRegistrations("", ".aside")
		}
		c.startConverted(dc)
	}, func(*machine) {
		c.stop(c.converted)
		c.relocate(nil)
		c.moveRegistrations(".aside", "")
		c.change(func() { m.resets++ }) // the disk has the names of another agent
		if !c.layout.Enrolled {
			c.start(m)
			return
		}
		c.erase(m)
		c.change(func() { m.revoked, m.dnsSecret = false, "" })
		c.admit(m, c.await)
	})
}

// stop ends an agent, which announces a restart in half of the cases. An enrolled machine is revoked, and loses its identity.
func (c *conversion) stop(m *machine) {
	if c.layout.Enrolled {
		c.revoke(m)
	} else if c.random.IntN(2) == 0 {
		m.agent.AnnounceRestart(c.t.Context())
		c.change(func() { m.announced = c.now() })
	}
	c.kill(m, false)
	m.closing.Wait()
	m.host.Up() // only the agent has ended
	if c.layout.Enrolled {
		c.onDisk(os.Remove(filepath.Join(c.identityDir(m), identity.File)))
		c.change(func() { m.spare.Store(m.Server) })
	}
	c.sleep(0, 2)
}

func (c *conversion) revoke(m *machine) {
	c.noteRekeying()
	if m.Server {
		c.await(c.revoking(m))
		return
	}
	c.change(func() { m.departing = true })
	c.removeIfKnown("revoke", c.servers(m.DC)[0], put(mayEnrol, "/v1/enrolment/revoke", object{"Node": m.node}))
}

func (c *conversion) startConverted(dc model.Datacenter) {
	m := c.original
	as := &machine{
		Agent: model.Agent{Name: fmt.Sprintf("%s as a client of %s", m, dc), DC: dc},
		index: m.index, disks: m.disks, node: m.node, home: m.home, token: sharedToken, ip: m.ip, host: m.host,
	}
	as.nic.Store(m.nic.Load())
	as.clockError.Store(m.clockError.Load())
	c.relocate(as)
	if c.layout.Enrolled {
		e := c.inviteAndEnrol(as, dc, forClient(), c.await)
		c.onDisk(identity.Save(c.identityDir(as), e.Identity))
		as.args = c.asideArguments(as, e)
	} else {
		as.args = c.argumentsLike(as, c.clients(dc)[0])
	}
	as.args = append(as.args, "-hcl", extraDefinition(as.ip, as.node))
	c.change(func() {
		c.converted, c.beside = as, append(c.beside, as)
		m.resets++
	})
	if err := c.startAside(as); err != nil {
		c.abort(G6, "%v", err)
	}
}

// moveRegistrations changes the suffix of the directories with what was registered over HTTP, as far as they exist.
func (c *conversion) moveRegistrations(from, to string) {
	for _, name := range []string{"services", "checks"} {
		dir := filepath.Join(c.dataDir(c.original), name)
		if _, err := os.Stat(dir + from); err == nil {
			c.onDisk(os.RemoveAll(dir + to))
			c.onDisk(os.Rename(dir+from, dir+to))
		}
	}
}

// relocate puts the machine into the LAN of the agent that it runs next. With nil, that is the original.
func (c *conversion) relocate(as *machine) {
	c.change(func() {
		c.original.runsAs = as
		c.wireAll(c.original)
	})
}

// checkDeparture checks that the datacenter of a stopped agent drops its instance of a service, and then its node.
func (c *conversion) checkDeparture(m *machine, service string, instance netip.Addr) {
	c.by(G6, c.now()+departureLimit, func() error {
		if err := allGive(c.world, m.DC, service, instance, false); err != nil {
			return fmt.Errorf("%s runs in another datacenter, but %w", m.node, err)
		}
		return nil
	})
	c.by(G6, c.now()+followLimit, func() error {
		if _, found := c.stateOf(m.DC).Node(m.node); found {
			return fmt.Errorf("%s runs in another datacenter, but is still in the catalog of %s", m.node, m.DC)
		}
		return nil
	})
}

// isServing returns an error unless the datacenter of the converted agent gives out its service.
func (c *conversion) isServing() error {
	m := c.converted
	return allGive(c.world, m.DC, m.node+"."+extraService, *m.nic.Load(), true)
}

// isListedAsServer returns an error unless the catalog has, or else lacks, the service "consul" on the machine. No answer may give it
// out in the second case; in the first, a traffic policy may choose another instance.
func (c *conversion) isListedAsServer(want bool) error {
	m := c.original
	_, nodes := c.stateOf(m.DC).Inventory(nil).Nodes(m.node)
	isConsul := func(s *catalog.Service) bool { return s.ID == catalog.ServiceConsul }
	if listed := len(nodes) > 0 && slices.ContainsFunc(nodes[0].Services, isConsul); listed != want {
		return fmt.Errorf("the catalog has the service consul on %s: %t, want %t", m, listed, want)
	}
	if want {
		return nil
	}
	return allGive(c.world, m.DC, catalog.ServiceConsul, *m.nic.Load(), false)
}

// allGive returns an error unless the running agents of a datacenter have, or else lack, an address in their answers for a service.
func allGive(w *world, dc model.Datacenter, service string, addr netip.Addr, want bool) error {
	for _, m := range w.where(func(m *machine) bool { return m.DC == dc && !m.busy }) {
		a := model.Answer{Name: &model.Name{Text: fmt.Sprintf("%s.service.%s.consul.", service, dc)}}
		if err := dig(m.agent, &a); err != nil || a.Failed || slices.Contains(a.Addrs, addr) != want {
			return fmt.Errorf("%s answers %s with %v (error: %v); want %s in it: %t", m, a.Name.Text, &a, err, addr, want)
		}
	}
	return nil
}
