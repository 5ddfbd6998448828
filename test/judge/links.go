package judge

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/tlsx"
)

// This file has the datacenters that only dial out: their firewalls, their certificates and the faults of their links.

func (w *world) linked(m *machine) bool { return w.record.Linked[m.DC] }

func (w *world) hasLinks() bool { return slices.ContainsFunc(w.machines, w.linked) }

// dialers returns the servers that have federation.link.
func (w *world) dialers() []*machine {
	return w.where(func(m *machine) bool { return m.Server && w.linked(m) })
}

// isLink reports whether a server keeps a link to another one.
func (w *world) isLink(from, to *machine) bool {
	return from.Server && to.Server && w.linked(from) && to.DC == w.record.Hub
}

// raiseFirewalls leaves the linked datacenters nothing but the way from their servers to the server ports of the hub.
func (w *world) raiseFirewalls() {
	var cuts []cut
	for _, in := range w.machines {
		for _, out := range w.machines {
			if !w.linked(in) || in.DC == out.DC {
				continue
			}
			if !w.isLink(in, out) {
				cuts = append(cuts, cut{in, out, allPorts}, cut{out, in, allPorts})
				continue
			}
			cuts = append(cuts, cut{out, in, serverPort})
			for _, port := range []uint16{lanPort, wanPort} {
				cuts = append(cuts, cut{in, out, port}, cut{out, in, port})
			}
		}
	}
	w.countCuts(cuts, 1)
}

// issueCertificates writes a certificate for each machine, and that of their CA.
func (w *world) issueCertificates() {
	from, to := w.began.Add(-time.Hour), w.began.AddDate(1, 0, 0)
	check := func(err error) {
		if err != nil {
			w.abort(Simulation, "could not issue the certificates: %v", err)
		}
	}
	root, err := tlsx.MintAuthority(tlsx.AuthorityRequest{Domain: "consul", NotBefore: from, NotAfter: to})
	check(err)
	ca, err := tlsx.ReadAuthority(root)
	check(err)
	check(os.WriteFile(filepath.Join(w.dir, "ca.pem"), root.Cert, 0o600))
	for _, m := range w.machines {
		role := tlsx.Client
		if m.Server {
			role = tlsx.Server
		}
		pair, err := ca.Mint(tlsx.Request{Role: role, Datacenter: m.DC.String(), Domain: "consul", NotBefore: from, NotAfter: to})
		check(err)
		check(os.WriteFile(w.dataDir(m)+".pem", pair.Cert, 0o600))
		check(os.WriteFile(w.dataDir(m)+"-key.pem", pair.Key, 0o600))
	}
}

// linkSettings returns what a machine's configuration needs for TLS and links.
func (w *world) linkSettings(m *machine) string {
	var hubs []string
	for _, h := range w.where(func(h *machine) bool { return w.isLink(m, h) }) {
		hubs = append(hubs, fmt.Sprintf("%q", h.ip))
	}
	text := fmt.Sprintf(`
		tls {
			defaults { ca_file = %q, cert_file = %q, key_file = %q, verify_incoming = true, verify_outgoing = true }
			internal_rpc { verify_server_hostname = true }
		}
		`, filepath.Join(w.dir, "ca.pem"), w.dataDir(m)+".pem", w.dataDir(m)+"-key.pem")
	if len(hubs) > 0 {
		text += fmt.Sprintf("federation { link = [%s] }", strings.Join(hubs, ", "))
	}
	return text
}

// awaitLinks waits until the hub reports a link between each of its servers and each linked one.
func (w *world) awaitLinks() {
	want := len(w.dialers()) * len(w.servers(w.record.Hub))
	w.await(func() error {
		up := 0
		for _, l := range w.status(w.record.Hub).Links {
			if l.Up && !isExtraSite(l.Datacenter) {
				up++
			}
		}
		if up != want {
			return fmt.Errorf("the hub %s has %d links instead of %d", w.record.Hub, up, want)
		}
		return nil
	})
}

const wanMembersPath = "/v1/agent/members?wan=true"

type wanMember struct {
	Name, Addr string
	Tags       struct{ ID string }
	Status     int
}

// wanMembers returns the members of a server's WAN pool, or nil if the agent does not list them.
func (w *world) wanMembers(agent *Agent) (members []wanMember) {
	if agent != nil {
		_ = json.Unmarshal(request(w.t.Context(), agent, mayAll.secret(), http.MethodGet, wanMembersPath, nil).Body.Bytes(), &members)
	}
	return members
}

// notAlive returns the servers that are not alive in an agent's WAN pool.
func (w *world) notAlive(agent *Agent, servers []*machine) []*machine {
	members := w.wanMembers(agent)
	return slices.DeleteFunc(slices.Clone(servers), func(m *machine) bool {
		return slices.ContainsFunc(members, func(x wanMember) bool { return x.Tags.ID == m.id() && x.Status == int(gossip.StatusAlive) })
	})
}

// wanAddress returns the address at which others join a server. That of a linked server is a placeholder.
func (w *world) wanAddress(m *machine) string {
	if !w.linked(m) {
		return m.ip
	}
	var members []wanMember
	if json.Unmarshal(w.must(m, http.MethodGet, wanMembersPath, nil), &members) == nil {
		for _, member := range members {
			if member.Name == m.node+"."+m.DC.String() {
				return fmt.Sprintf("[%s]:%d", member.Addr, wanPort)
			}
		}
	}
	w.abort(Simulation, "%s is not among its own WAN members %v", m.Name, members)
	return ""
}

// anyLinks returns the ends of one link, or of all links of a datacenter.
func (w *world) anyLinks() (site, hub []*machine) {
	one := pick(w.random, w.dialers())
	site, hub = w.servers(one.DC), w.servers(w.record.Hub)
	if w.random.IntN(3) == 0 {
		return []*machine{one}, []*machine{pick(w.random, hub)}
	}
	return site, hub
}

// interrupt ends the open connections between two groups, and lets new ones pass. For the model that is a cut without
// a duration.
func (w *world) interrupt(site, hub []*machine, end func(a, b string)) {
	cuts := cutsOf(site, hub, serverPort)
	w.countCuts(cuts, 1)
	for _, c := range cuts {
		end(c.from.ip, c.to.ip)
	}
	w.countCuts(cuts, -1)
}

// brokenSilently stalls links for good, as a NAT does that has lost its table.
func (w *world) brokenSilently() undo {
	site, hub := w.anyLinks()
	end := w.begin("link broken silently", fmt.Sprint(site, " > ", hub), func() {})
	w.interrupt(site, hub, w.net.Strand)
	return end
}

// breakLink lasts until the names must be current again.
func (w *world) breakLink() {
	end := w.brokenSilently()
	w.sleep(9, 10)
	end()
}

// flapLink resets, stalls or cuts the same links every few seconds.
func (w *world) flapLink() {
	site, hub := w.anyLinks()
	end := w.begin("link flaps", fmt.Sprint(site, " > ", hub), func() {})
	for range 4 {
		switch w.random.IntN(3) {
		case 0:
			w.note("        the link is reset")
			w.interrupt(site, hub, w.net.Reset)
		case 1:
			w.note("        the link breaks silently")
			w.interrupt(site, hub, w.net.Strand)
		default:
			w.note("        the link is cut")
			w.countCuts(cutsOf(site, hub, serverPort), 1)
			w.sleep(0, 3)
			w.note("        the cut ends")
			w.countCuts(cutsOf(site, hub, serverPort), -1)
		}
		w.sleep(1, 4)
	}
	end()
	w.sleep(5, 6)
}

// poolHasServers returns an error unless each server has all others in its WAN pool, alive and with their present IDs.
func (w *world) poolHasServers() error {
	servers := w.where(func(m *machine) bool { return m.Server })
	for _, m := range servers {
		var members []wanMember
		w.decode(w.must(m, http.MethodGet, wanMembersPath, nil), &members)
		for _, other := range servers {
			if !slices.ContainsFunc(members, func(x wanMember) bool { return x.Tags.ID == other.id() && x.Status == int(gossip.StatusAlive) }) {
				return fmt.Errorf("the WAN pool of %s lacks %s: %v", m, other, members)
			}
		}
	}
	w.change(func() {
		for _, m := range servers {
			m.pooled = m.disks
		}
	})
	return nil
}
