package judge

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"consul.internal/daemon"
	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
)

// This file has ordinary steps of an operator that must give no wrong answer: a leave for a reboot, a missing line, a token that is in
// no file, a copied machine, and a firewall rule.

// firewallLimit is how long the catalog may take to follow the check of an agent whose server port is blocked. The leader needs about
// 20 s to ask over gossip.
const firewallLimit = 30 * time.Second

// leaveAsOnlyServer runs "consul leave" on the only server of a datacenter. No agent may then deny the client agent or its service (G6).
func leaveAsOnlyServer(w *world) {
	w.commands.Wait()
	server := pick(w.random, w.where(func(m *machine) bool { return m.Server && len(w.servers(m.DC)) == 1 }))
	w.focus = server.DC
	client := w.clients(w.focus)[0]
	deniesNothing := func() error {
		for _, m := range w.where(func(m *machine) bool { return m != server }) {
			for _, name := range []string{client.node + ".node.", model.PresenceService + ".service."} {
				if a, err := askFor(m, name+w.focus.String()); err != nil || (!a.Failed && len(a.Addrs) == 0) {
					return fmt.Errorf("%s runs, but %s answers %s with %v (error: %v)", client, m, a.Name.Text, a, err)
				}
			}
		}
		return nil
	}
	w.during(G6, time.Second, deniesNothing)
	boot := w.leave(server)
	w.during(G6, between(w.random, 10*time.Second, 70*time.Second), deniesNothing)
	boot()
	w.during(G6, 10*time.Second, deniesNothing)
}

// mistakeDatacenter starts a server without its datacenter, or one of dc1 with another name. It must refuse, and name the key for a
// rename (G6).
func mistakeDatacenter(w *world) {
	w.commands.Wait()
	m := w.anyServer()
	boot := w.shutDown(m)
	m.closing.Wait()
	mistaken := &machine{Agent: m.Agent, node: m.node, home: m.home, host: m.host}
	mistaken.nic.Store(m.nic.Load())
	mistaken.args = slices.DeleteFunc(w.arguments(m), func(arg string) bool { return strings.HasPrefix(arg, "-datacenter=") })
	if m.DC == dc1 {
		mistaken.args = append(mistaken.args, "-datacenter=mistyped")
	}
	w.begin(datacenterMistaken, m.Name, nil)
	err := w.startAside(mistaken)
	if err == nil {
		w.stopAside(mistaken)
	}
	if err == nil || !strings.Contains(err.Error(), "former_datacenter") {
		w.abort(G6, "%s has the data of %s and another datacenter in its files; its start returns %v, want a refusal", m, m.DC, err)
	}
	boot()
}

// setTokenByCommand gives a client agent a new DNS token that is in no file, and deletes the former one. The agent must use the new token
// after a restart.
func setTokenByCommand(w *world) {
	w.commands.Wait()
	m := pick(w.random, w.where(func(m *machine) bool { return m.OwnToken }))
	w.shutDown(m)() // the agent reads the present files
	former := m.token
	w.begin("token set by command", m.Name, nil)
	w.change(func() { m.outdatedToken = former })
	w.issueToken(m)
	w.must(w.servers(w.primary)[0], http.MethodDelete, "/v1/acl/token/"+accessor(former), nil)
	w.sleep(0, 5)
	w.shutDown(m)()
	w.by(Return, w.now()+followLimit, func() error { return resolves(m, m.node+".node", m) })
	w.change(func() { m.outdatedToken = "" })
}

// copyClient starts a machine with its own name and address from the data directory of a client agent. Both must be members.
func copyClient(w *world) {
	w.commands.Wait()
	original := w.anyClient()
	clone := w.newAside(fmt.Sprintf("%s-copy%d", original, w.rounds), original)
	clone.token = sharedToken
	boot := w.shutDown(original)
	original.closing.Wait()
	w.onDisk(lab.CopyDisk(w.dataDir(original), w.dataDir(clone)))
	for _, name := range []string{"services", "checks"} { // package model takes each address for one instance
		w.onDisk(os.RemoveAll(filepath.Join(w.dataDir(clone), name)))
	}
	boot()
	w.by(Addresses, w.now()+followLimit, func() error { return cmp.Or(w.takesWrites(original), w.catalogHas(original)) })
	isID := func(arg string) bool { return strings.HasPrefix(arg, "-node-id=") }
	clone.args = append(slices.DeleteFunc(w.argumentsLike(clone, original), isID), "-hcl", extraDefinition(clone.ip, clone.node))
	w.begin("client copied", fmt.Sprint(original, " > ", clone), nil)
	w.onDisk(w.startAside(clone))
	w.by(Addresses, w.now()+followLimit, func() error {
		w.during(Addresses, 0, func() error { return w.catalogHas(original) })
		select {
		case <-clone.agent.Done(): // it has drawn a new ID, with which the agent command starts it again
			if _, moves := errors.AsType[*daemon.Move](clone.agent.Err()); !moves {
				w.abort(Addresses, "%s has stopped: %v", clone, clone.agent.Err())
			}
			w.stopAside(clone)
			w.onDisk(w.startAside(clone))
		default:
		}
		return allGive(w, clone.DC, clone.node+"."+extraService, *clone.nic.Load(), true)
	})
	_ = clone.agent.Leave(w.t.Context()) // fails only if the context ends
	w.stopAside(clone)
}

// keyIsSettled returns an error while the servers of a datacenter replace its gossip key. An agent fetches the new key over the server
// port, and the servers wait for it only briefly (SECURITY.md).
func (w *world) keyIsSettled(dc model.Datacenter) error {
	if !w.layout.Enrolled {
		return nil
	}
	for _, m := range w.servers(dc) {
		id := w.identityOf(m)
		if lan, _ := id.Ledger.Exposures(id.Self.Site); !id.Ledger.LAN.Settled(lan) {
			return fmt.Errorf("%s has an outdated gossip key", m)
		}
	}
	return nil
}

// failBehindFirewall blocks the server port for a client agent, whose program then stops and returns. The catalog must follow its check
// (G4), and keep its other service.
func failBehindFirewall(w *world) {
	w.commands.Wait()
	m := w.anyClient()
	hasJob := func(want bool) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		isJob := func(i model.Instance) bool { return i.Addr == m.Checked }
		if got := slices.ContainsFunc(w.truth[m.DC].catalog.Healthy["job"], isJob); got != want {
			return fmt.Errorf("the program of %s runs: %t, but its instance is healthy in the catalog: %t", m, want, got)
		}
		return nil
	}
	w.await(func() error { return cmp.Or(hasJob(true), w.keyIsSettled(m.DC)) })
	since := w.now()
	for _, s := range w.servers(m.DC) {
		w.net.Reset(m.ip, s.ip) // a kernel would end the push session after 10 s (TCP_USER_TIMEOUT), but package memnet does not
	}
	open := w.cutPort(sides{[]*machine{m}, w.servers(m.DC)}, serverPort)
	w.sleep(0, 30)
	restart := w.begin("program stopped", m.Name, func() { w.change(func() { m.programDown = false }) })
	w.change(func() { m.programDown = true })
	w.by(G4, w.now()+model.CheckTTL+firewallLimit, func() error { return hasJob(false) })
	opensFirst := w.random.IntN(2) == 0
	if opensFirst {
		open()
		w.sleep(0, 5)
	}
	restart()
	w.by(G4, w.now()+firewallLimit, func() error { return hasJob(true) })
	if !opensFirst {
		open()
	}
	w.checkStayed(m.DC, since)
}
