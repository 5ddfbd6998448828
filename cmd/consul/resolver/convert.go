package resolver

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"consul.internal/configs"
	"consul.internal/dnsserver/routing"
	"consul.internal/model/upstream"
)

// This file converts what earlier releases wrote. The flag -resolver of release 0.4.0 made the agent the global server of
// systemd-resolved, or moved it from port 8600 to port 53. Release 0.5.0 gave a machine the link only if resolv.conf named 127.0.0.53.

const (
	dropIn        = "/etc/systemd/resolved.conf.d/consul.conf"
	enrolmentFile = configDir + "/" + configs.EnrolmentFile
	resolvedUnit  = "systemd-resolved.service"
	portLines     = "\nports {\n  dns = 53\n}\n"
)

// flagRecursors matches the place in enrolmentFile where the flag wrote the machine's name servers, if the machine had any.
var flagRecursors = regexp.MustCompile(`(\nui_config \{\n  enabled = true\n\}\n)(?:\nrecursors = \[(.*)\]\n)?`)

func dropInText(r request) string {
	return fmt.Sprintf("[Resolve]\nDNS=\nDNS=%s\nDNSSEC=false\nDomains=~%s\n", r.Server, r.Domain)
}

// Convert turns the resolver on if the -resolver flag had turned it on, and adds a missing link.
// The agent may still run the former release, and is not notified.
func (m *Machine) Convert(ctx context.Context) error {
	hasLines := strings.Contains(m.read(resolvConf), ownLines)
	byFlag := !m.IsOn() && (hasLines || m.exists(dropIn))
	lacksLink := m.exists(routing.PortRequest(dataDir)) && !m.exists(routing.LinkRequest(dataDir)) && m.usesResolved(ctx)
	if !byFlag && !lacksLink {
		return nil
	}
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	s, err := m.agentSettings()
	if err != nil {
		return err
	}
	if r, ok := requestFor(s); ok && byFlag && hasLines && !m.namesStub() {
		want := files{}
		m.planPort(want, r, s)
		m.planRecursors(want, recursorsIn(m.read(resolvConf)), s)
		if m.usesResolved(ctx) && m.Refusal(ctx) == nil {
			m.planLink(want, r)
		}
		_, err := m.change(ctx, want, false) // the agent keeps its socket on port 53
		return err
	}
	if byFlag && !m.flagWroteDropIn(ctx, s) {
		m.say(`%s was written or changed by hand, and stays. "consul doctor" has advice.`, dropIn)
		return nil
	}
	if err := m.Refusal(ctx); err != nil {
		return fmt.Errorf("the link %s was not added, because %w", linkName, err)
	}
	want, err := m.plan(ctx, s)
	if err != nil {
		return err
	}
	domain := ""
	if m.active(ctx, agentUnit) {
		domain = domainOf(s)
	}
	return m.try(ctx, want, domain, false)
}

// planPort opens port 53 in addition to the agent's own port.
// It moves the agent back to port 8600, unless other machines may query the agent.
func (m *Machine) planPort(want files, r request, s *configs.Settings) {
	r.Server = netip.MustParseAddrPort(agentOnPort53)
	want[routing.PortRequest(dataDir)] = r.String()
	if text := m.read(enrolmentFile); strings.Contains(text, portLines) && slices.Equal(s.Addresses.DNS, []netip.AddrPort{r.Server}) {
		want[enrolmentFile] = strings.Replace(text, portLines, "", 1)
	}
}

// flagWroteDropIn reports whether the drop-in comes from the flag, and can be removed without changing the servers that resolve external
// names. The manual showed the same drop-in, so only the recursors tell the two apart.
func (m *Machine) flagWroteDropIn(ctx context.Context, s *configs.Settings) bool {
	r, ok := requestFor(s)
	if !ok || !flagRecursors.MatchString(m.read(enrolmentFile)) || m.read(dropIn) != dropInText(r) || !m.usesResolved(ctx) {
		return false
	}
	if len(s.DNS.Recursion.Upstreams) == 0 {
		// The flag skipped loopback servers, and lost all servers at a second enrolment. It did include the links' servers.
		links, err := m.serversOfResolved(ctx, []string{})
		return err == nil && len(links.usable) == 0
	}
	servers, err := m.serversOfResolved(ctx, m.configuredServers())
	var plain []upstream.Address // the flag ignored DNSOverTLS
	for _, server := range servers.all {
		if a, ok := recursorFor(server, "no"); ok {
			plain = append(plain, a)
		}
	}
	return err == nil && m.flagWroteRecursors(s, plain)
}

// flagWroteRecursors reports whether the agent has recursors, and all of them come from the flag and are among the machine's servers.
func (m *Machine) flagWroteRecursors(s *configs.Settings, servers []upstream.Address) bool {
	written, recursors := flagRecursors.FindStringSubmatch(m.read(enrolmentFile)), s.DNS.Recursion.Upstreams
	return written != nil && len(recursors) > 0 && !slices.ContainsFunc(recursors, func(a upstream.Address) bool {
		ip := a.Addr.Addr()
		isServer := slices.ContainsFunc(servers, func(server upstream.Address) bool { return server.Addr.Addr() == ip })
		return !isServer || a != upstream.At(netip.AddrPortFrom(ip, upstream.PlainPort)) || !strings.Contains(written[2], `"`+ip.String()+`"`)
	})
}

// configuredServers returns the global servers that systemd-resolved would have without the drop-in. The result is not nil.
func (m *Machine) configuredServers() []string {
	byName := map[string]string{}
	for _, dir := range []string{"/usr/lib", "/usr/local/lib", "/run", "/etc"} { // a later one overrides a file of the same name
		if m.exists(dir + "/systemd/resolved.conf") {
			byName[""] = dir + "/systemd/resolved.conf"
		}
		paths, _ := filepath.Glob(m.path(dir + "/systemd/resolved.conf.d/*.conf")) // the pattern is valid
		for _, path := range paths {
			if name := dir + "/systemd/resolved.conf.d/" + filepath.Base(path); name != dropIn {
				byName[filepath.Base(path)] = name
			}
		}
	}
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		texts = append(texts, m.read(byName[name]))
	}
	return GlobalServers(texts)
}
