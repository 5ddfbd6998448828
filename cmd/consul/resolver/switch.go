package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"consul.internal/configs"
	"consul.internal/dnsserver/routing"
	"consul.internal/internal/durable"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/model/upstream"
)

// listingTimeout is how long On waits for the agent to list its zones.
const listingTimeout = 3 * time.Second

// Refusal returns the reason why this machine's resolver cannot be turned on, or nil. It needs no agent, and changes nothing.
func (m *Machine) Refusal(ctx context.Context) error {
	if !m.usesResolved(ctx) {
		return m.refusePort()
	}
	if m.resolvedBefore(ctx, 246, 0) {
		return errors.New("systemd-resolved before version 246 cannot ask a server on port 8600: see docs/guides/forwarding-by-hand.md")
	}
	if _, err := m.Run(ctx, "ip", "-V"); err != nil {
		return errors.New("the ip command, which creates the link for systemd-resolved, is missing: install iproute2")
	}
	// resolved drops its fallback servers as soon as any link has a server.
	servers, err := m.serversOfResolved(ctx, nil)
	if err == nil && len(servers.all) == 0 && m.lookUpOutside(ctx).now > failed {
		return errors.New("systemd-resolved has only its fallback servers, and would stop using them: " +
			"write them as DNS= into /etc/systemd/resolved.conf, and restart it")
	}
	return err
}

// agentHasPort53 reports whether the agent listens on port 53. It asks the kernel, because the running agent may differ from
// its files, and compares the socket's owner with the owner of the agent's data.
func (m *Machine) agentHasPort53() bool {
	data, err := os.Stat(m.path(dataDir))
	if err != nil {
		return false
	}
	uid := fmt.Sprint(data.Sys().(*syscall.Stat_t).Uid)
	for line := range strings.Lines(m.read("/proc/net/udp") + m.read("/proc/net/udp6")) {
		if f := strings.Fields(line); len(f) > 7 && strings.HasSuffix(f[1], ":0035") && f[7] == uid {
			return true
		}
	}
	return false
}

// On makes the machine resolve the agent's names. It leaves the machine as it was if that fails.
func (m *Machine) On(ctx context.Context) error {
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := m.Refusal(ctx); err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	if !m.active(ctx, agentUnit) {
		return errors.New(`the agent does not run: set it up with "consul init" or "consul enroll", or run "systemctl start consul"`)
	}
	s, err := m.agentSettings()
	if err != nil {
		return err
	}
	if err := cmp.Or(m.RefuseDomain(ctx, domainOf(s)), m.RefuseDomain(ctx, strings.Trim(s.DNS.AltDomain, "."))); err != nil {
		return fmt.Errorf("%w. Nothing was changed; move those names to another domain first", err)
	}
	want, err := m.plan(ctx, s)
	if port := routing.PortRequest(dataDir); err == nil && (want[port] != "" || m.exists(port)) {
		err = m.refuseRestart(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	if err := m.try(ctx, want, domainOf(s), true); err != nil {
		return err
	}
	m.say("This machine resolves the names under %s, and the cluster's zones.", domainOf(s))
	for _, f := range slices.Concat(m.checkZones(ctx), m.checkTCP(ctx), m.checkBypass(), m.checkLeftovers()) {
		m.say("Warning: %s: %s.", f.Text, f.Next())
	}
	if servers := Nameservers(m.read(resolvConf)); len(servers) > maxNameservers && m.exists(routing.PortRequest(dataDir)) {
		m.say("Warning: programs use only %d name servers, so they do not ask %s while the agent is stopped.", maxNameservers, servers[maxNameservers])
	}
	return nil
}

// Off undoes On, and the equivalent changes that release 0.4.0 made.
func (m *Machine) Off(ctx context.Context) error {
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	want := allOff()
	s, invalid := m.agentSettings()
	if text := m.read(resolvConf); strings.Contains(text, ownLines) {
		want[resolvConf] = withoutAgent(text, s)
	}
	if invalid == nil && m.flagWroteDropIn(ctx, s) {
		want[dropIn] = ""
	}
	tellAgent := m.active(ctx, agentUnit)
	if tellAgent && m.IsOn() {
		if err := m.refuseRestart(ctx); err != nil {
			m.say("Warning: the agent keeps its present ports and recursors until it restarts, because %v", err)
			tellAgent = false
		}
	}
	wasOn := m.IsOn() || len(want) > len(allOff())
	if !wasOn { // there is nothing to look up, but an interrupted run may have left files
		_, err = m.change(ctx, want, tellAgent)
	} else if err = m.try(ctx, want, "", tellAgent); err == nil {
		m.say("This machine no longer asks the agent.")
	}
	if err != nil {
		return err
	}
	switch {
	case m.exists(dropIn):
		m.say("Warning: %s sends this machine's queries to the agent. If that is not wanted, delete the file and restart systemd-resolved.", dropIn)
	case wasOn && agentIsFirst(m.read(resolvConf)):
		m.say("Warning: %s still names %s, where the agent no longer answers. Remove it where you added it.", resolvConf, loopback)
	case !wasOn:
		m.say("The machine's resolver does not use the agent. Nothing was changed.")
	}
	return durable.Remove(m.path(routing.ListingFile(dataDir)), m.path(routing.ResetFile(dataDir)))
}

// try makes a change, and undoes it if a lookup fails afterwards. An empty domain is not looked up.
func (m *Machine) try(ctx context.Context, want files, domain string, tellAgent bool) error {
	before := m.lookUpOutside(ctx)
	former, err := m.change(ctx, want, tellAgent)
	if err == nil && tellAgent && want[routing.LinkRequest(dataDir)] != "" {
		err = m.awaitZones(ctx)
	}
	if err = cmp.Or(err, ctx.Err()); err == nil {
		err = m.verify(ctx, domain, before)
	}
	if err == nil {
		return nil
	}
	m.say("Undoing the changes.")
	if _, restarted := former[routing.PortRequest(dataDir)]; restarted && tellAgent {
		defer m.revive(context.WithoutCancel(ctx))
	}
	if _, undoErr := m.change(context.WithoutCancel(ctx), former, tellAgent); undoErr != nil {
		return fmt.Errorf(`%w, and the changes could not all be undone (%w): run "consul doctor"`, err, undoErr)
	}
	return fmt.Errorf("the changes were undone, because %w", err)
}

// revive starts an agent that has not survived its restart, and says so if that fails.
func (m *Machine) revive(ctx context.Context) {
	if !m.active(ctx, agentUnit) && m.systemctl(ctx, "restart", agentUnit) != nil {
		m.say(`Warning: the agent is down, and does not start with its former files either: see "journalctl -u consul".`)
	}
}

// awaitZones gives the agent time to list its zones, and the unit time to route them. An agent that is late does no harm.
func (m *Machine) awaitZones(ctx context.Context) error {
	for deadline := time.Now().Add(listingTimeout); time.Now().Before(deadline) && sleep.For(ctx, pollEvery); {
		if !m.checkZones(ctx).Has(condition.RoutesLate) {
			break
		}
	}
	return ctx.Err()
}

// plan returns the files of a machine whose resolver is on.
func (m *Machine) plan(ctx context.Context, s *configs.Settings) (files, error) {
	r, ok := requestFor(s)
	if !ok {
		return nil, errors.New("the agent's DNS server is off, or its domain is not a host name: see ports.dns and domain")
	}
	want, text := allOff(), m.read(resolvConf)
	var servers []upstream.Address
	linked := m.usesResolved(ctx)
	if linked {
		var globals []string
		if m.read(dropIn) == dropInText(r) {
			want[dropIn], globals = "", m.configuredServers()
		}
		resolved, err := m.serversOfResolved(ctx, globals)
		if err != nil {
			return nil, err
		}
		if globals != nil && len(resolved.all) == 0 && len(s.DNS.Recursion.Upstreams) > 0 {
			return nil, fmt.Errorf("without %s, systemd-resolved would have no name server: "+
				"write the agent's recursors as DNS= into /etc/systemd/resolved.conf", dropIn)
		}
		servers = slices.DeleteFunc(resolved.usable, func(a upstream.Address) bool { return a.Addr == r.Server })
		m.planLink(want, r)
	}
	// Beside the NSS module, programs such as dig and nginx still read resolv.conf.
	switch {
	case !linked, !m.namesStub() && m.refusePort() == nil:
		servers = recursorsIn(text)
		if !agentIsFirst(text) {
			want[resolvConf] = ownLines + strings.ReplaceAll(text, ownLines, "")
		}
		m.planPort(want, r, s)
	case strings.Contains(text, ownLines):
		want[resolvConf] = withoutAgent(text, s)
	}
	m.planRecursors(want, servers, s)
	return want, nil
}

// planRecursors makes servers the agent's recursors, unless the operator has chosen some.
func (m *Machine) planRecursors(want files, servers []upstream.Address, s *configs.Settings) {
	if m.flagWroteRecursors(s, servers) {
		want[enrolmentFile] = flagRecursors.ReplaceAllString(cmp.Or(want[enrolmentFile], m.read(enrolmentFile)), "$1")
	} else if m.hasOwnRecursors(s) {
		return
	}
	want[recursorsFile] = recursorsText(servers)
}

func (m *Machine) planLink(want files, r request) {
	want[routing.LinkRequest(dataDir)] = r.String()
	if m.exists("/etc/NetworkManager") {
		want[networkManagerFile] = writtenBy + "[device-consul-dns]\nmatch-device=interface-name:" + linkName + "*\nmanaged=0\n"
	}
	if m.exists("/etc/systemd/network") {
		want[networkdFile] = writtenBy + "[Match]\nName=" + linkName + "*\n\n[Link]\nUnmanaged=yes\n"
	}
}

func requestFor(s *configs.Settings) (_ request, ok bool) {
	if len(s.Addresses.DNS) == 0 {
		return request{}, false
	}
	at := s.Addresses.DNS[max(0, slices.IndexFunc(s.Addresses.DNS, func(a netip.AddrPort) bool {
		isExtra := s.DNS.MachinePort.Extra && a == s.DNS.MachinePort.Addr // the agent may run without that port
		return (a.Addr().IsLoopback() || a.Addr().IsUnspecified()) && !isExtra
	}))]
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(netip.MustParseAddr(loopback), at.Port())
	}
	return request{at, domainOf(s)}, routing.ValidName(domainOf(s))
}

func domainOf(s *configs.Settings) string { return strings.ToLower(strings.Trim(s.DNS.Domain, ".")) }

// hasOwnRecursors reports whether the agent has a recursor from a file other than recursorsFile.
func (m *Machine) hasOwnRecursors(s *configs.Settings) bool {
	text := m.read(recursorsFile)
	return slices.ContainsFunc(s.DNS.Recursion.Upstreams, func(a upstream.Address) bool {
		return !strings.Contains(text, strconv.Quote(a.Full()))
	})
}

// recursorsText returns the content of recursorsFile. The agent needs recursors to resolve the external names that its own names point to.
func recursorsText(servers []upstream.Address) string {
	var quoted []string
	for _, a := range servers {
		if text := strconv.Quote(a.Full()); !slices.Contains(quoted, text) {
			quoted = append(quoted, text)
		}
	}
	if len(quoted) == 0 {
		return ""
	}
	return writtenBy + "recursors = [" + strings.Join(quoted, ", ") + "]\n"
}

// lock keeps two commands from changing the resolver at once.
func (m *Machine) lock() (unlock func(), _ error) {
	// Any user could lock a file that all may read, and so keep the package from cleaning up.
	file, err := os.OpenFile(m.path("/run/consul-resolver.lock"), os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(errors.New(`another "consul resolver" runs: wait for it`), file.Close())
	}
	return func() { _ = file.Close() }, nil // nothing was written
}
