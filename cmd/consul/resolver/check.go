package resolver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"consul.internal/dnsserver/routing"
	"consul.internal/model/condition"
)

const repeatOn = "sudo consul resolver on"

// Finding is something that is wrong with the resolver.
type Finding struct {
	Fault        bool // a name does not resolve; otherwise the finding is advice
	Text, Remedy string

	pending bool // the agent or the unit may only be late
}

// Check returns what is wrong with the resolver. A resolver that is off has no faults. Only root can check the zones.
func (m *Machine) Check(ctx context.Context) (found []Finding) {
	fault := func(remedy, format string, args ...any) {
		found = append(found, Finding{Fault: true, Text: fmt.Sprintf(format, args...), Remedy: remedy})
	}
	r, linked := m.readRequest(routing.LinkRequest(dataDir))
	port, plain := m.readRequest(routing.PortRequest(dataDir))
	switch {
	case !m.IsOn():
		return m.checkLeftovers()
	case !linked && !plain:
		fault(repeatOn, "the record of the resolver's settings is damaged")
		return found
	case linked != m.usesResolved(ctx):
		fault(repeatOn, "the machine has changed to or from systemd-resolved since the resolver was turned on")
	case linked && (!m.active(ctx, linkUnit) || m.systemctl(ctx, "is-enabled", "--quiet", linkUnit) != nil):
		fault(repeatOn, "the unit %s is stopped or disabled, so the machine misses new zones, or all names after a reboot", linkUnit)
	case plain:
		r = port
		if err := m.refusePlain(); err != nil {
			fault("correct that, or run: sudo consul resolver off", "%v", err)
		} else if m.portIsTaken() {
			fault(condition.MachinePortRemedy, "another program has %s, so the agent cannot answer this machine's programs there", agentOnPort53)
		} else if !agentIsFirst(m.read(resolvConf)) {
			fault(repeatOn, "the agent is no longer the first name server in %s", resolvConf)
		}
	}
	if len(found) > 0 {
		return found
	}
	if err := m.lookUpPrivate(ctx, r.Domain); err != nil {
		fault("start the agent if it is stopped; otherwise run: "+repeatOn, "%v", err)
		return found
	}
	if err := m.awaitZones(ctx); err != nil {
		return nil
	}
	return slices.Concat(m.checkZones(ctx), m.checkTCP(ctx), m.checkRecursors(ctx), m.checkBypass(), m.checkLeftovers())
}

// checkTCP detects that systemd-resolved may not connect to the agent. It is advice, because nearly all answers fit into UDP on loopback.
func (m *Machine) checkTCP(ctx context.Context) []Finding {
	r, linked := m.readRequest(routing.LinkRequest(dataDir))
	if !linked || !m.lacksTCP(ctx, r.Domain) {
		return nil
	}
	return []Finding{{
		Text:   fmt.Sprintf("systemd-resolved cannot reach the agent at %s over TCP, so private names fail whenever it falls back to TCP", r.Server),
		Remedy: fmt.Sprintf("check the firewall; with SELinux, run: sudo semanage port -a -t dns_port_t -p tcp %d", r.Server.Port()),
	}}
}

// checkBypass detects that only the programs which use the NSS module of systemd-resolved reach the agent.
func (m *Machine) checkBypass() []Finding {
	if m.namesStub() || m.exists(routing.PortRequest(dataDir)) {
		return nil
	}
	return []Finding{{
		Text:   "programs that read " + resolvConf + " themselves, such as dig and nginx, do not ask the agent",
		Remedy: "make that file a link to " + stubConf,
	}}
}

// checkLeftovers finds the settings that Convert has left alone, or has not seen.
func (m *Machine) checkLeftovers() []Finding {
	switch {
	case strings.Contains(m.read(dropIn), "\nDNS=\n"):
		return []Finding{{
			Text:   dropIn + " replaces the machine's name servers, so outside names may fail while the agent is stopped",
			Remedy: "name the machine's servers in /etc/systemd/resolved.conf, delete that file, restart systemd-resolved, and run: " + repeatOn,
		}}
	case strings.Contains(m.read(resolvConf), ownLines) && !m.IsOn():
		return []Finding{{Text: resolvConf + " names the agent, but the resolver is not recorded as on", Remedy: repeatOn}}
	}
	return nil
}

// checkZones compares the link's routes with the agent's listing.
func (m *Machine) checkZones(ctx context.Context) (found []Finding) {
	r, linked := m.readRequest(routing.LinkRequest(dataDir))
	listing, err := routing.ReadListing(m.path(routing.ListingFile(dataDir)))
	if !linked || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return []Finding{{true, "the agent has not listed its zones: " + err.Error(), "read its log (journalctl -u consul)", true}}
	}
	present, others, err := m.domains(ctx)
	if err != nil {
		return []Finding{{true, err.Error(), "systemctl status systemd-resolved", true}}
	}
	routes, problems := routing.Routes(r.Domain, listing, others)
	if i := slices.IndexFunc(routes, func(name string) bool { return !slices.Contains(present, name) }); i >= 0 {
		found = append(found, Finding{true, fmt.Sprintf("the link %s has no route for %s", linkName, routes[i]), "journalctl -u consul-resolver", true})
	}
	for _, p := range problems {
		text := "systemd-resolved does not send all names of the zone %s to the agent, because %s"
		if p.Shared {
			text = "names of the zone %s may get another server's answer, because %s"
		}
		found = append(found, Finding{Fault: !p.Shared, Text: fmt.Sprintf(text, p.Zone, p.Text), Remedy: p.Remedy})
	}
	return found
}

// checkRecursors detects that the machine's name servers have changed since the resolver was turned on.
func (m *Machine) checkRecursors(ctx context.Context) []Finding {
	s, err := m.agentSettings()
	if err != nil {
		return nil // another check reports it
	}
	if want, err := m.plan(ctx, s); err != nil || want[recursorsFile] == m.read(recursorsFile) {
		return nil
	}
	return []Finding{{Text: "the machine's name servers or the agent's recursors have changed since the resolver was turned on", Remedy: repeatOn}}
}
