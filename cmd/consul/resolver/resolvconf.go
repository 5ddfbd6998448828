package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/configs"
	"consul.internal/model/upstream"
)

const (
	resolvConf    = "/etc/resolv.conf"
	nsswitchConf  = "/etc/nsswitch.conf"
	loopback      = "127.0.0.1"
	agentOnPort53 = loopback + ":53"
	// maxNameservers is how many name servers the C library uses.
	maxNameservers = 3
	// ownLines go to the top of resolv.conf. The former servers stay below, and answer while the agent is stopped.
	ownLines = "# The consul agent\nnameserver " + loopback + "\n"
)

// values returns the words that follow a keyword in the text of a resolv.conf.
func values(text, keyword string) (all []string) {
	for line := range strings.Lines(text) {
		if i := strings.IndexAny(line, "#;"); i >= 0 {
			line = line[:i]
		}
		if f := strings.Fields(line); len(f) > 1 && f[0] == keyword {
			all = append(all, f[1:]...)
		}
	}
	return all
}

// Nameservers returns the valid addresses of the name servers in the text of a resolv.conf.
func Nameservers(text string) []string {
	return slices.DeleteFunc(values(text, "nameserver"), func(s string) bool {
		_, err := netip.ParseAddr(s)
		return err != nil
	})
}

func agentIsFirst(text string) bool { return slices.Index(Nameservers(text), loopback) == 0 }

// namesStub reports whether resolv.conf sends the machine's programs to systemd-resolved.
func (m *Machine) namesStub() bool {
	servers := Nameservers(m.read(resolvConf))
	return slices.Contains(servers, stubAddr) || slices.Contains(servers, proxyStubAddr)
}

// usesResolved reports whether the machine's programs ask systemd-resolved, through its stub or its NSS module. Such a machine needs the
// link: resolved would leave the agent in resolv.conf for the next server when the agent stops, and would not return.
func (m *Machine) usesResolved(ctx context.Context) bool {
	if m.namesStub() {
		return true
	}
	for line := range strings.Lines(m.read(nsswitchConf)) {
		line, _, _ = strings.Cut(line, "#")
		if database, list, _ := strings.Cut(line, ":"); strings.TrimSpace(database) == "hosts" {
			sources := strings.Fields(strings.NewReplacer("[", " ", "]", " ").Replace(list))
			first := slices.IndexFunc(sources, func(s string) bool { return s == "resolve" || s == "dns" })
			return first >= 0 && sources[first] == "resolve" && m.active(ctx, resolvedUnit)
		}
	}
	return false
}

// refusePort returns the reason why programs that read resolv.conf cannot be sent to the agent's port 53, or nil.
func (m *Machine) refusePort() error {
	if err := m.refusePlain(); err != nil {
		return err
	}
	if m.portIsTaken() {
		return errors.New("another resolver on this machine has port 53: let it forward to the agent, as docs/guides/forwarding-by-hand.md shows")
	}
	return nil
}

func (m *Machine) portIsTaken() bool { return !m.portFree() && !m.agentHasPort53() }

// refusePlain returns the reason why the agent cannot be the first name server in resolv.conf, or nil.
func (m *Machine) refusePlain() error {
	text := m.read(resolvConf)
	if slices.Contains(values(text, "options"), "rotate") {
		return fmt.Errorf(`%s has "options rotate", so only some lookups would reach the agent: remove that option`, resolvConf)
	}
	// If the operator has told the other program to put the agent first, the file needs no change.
	if program, remedy := m.owner(strings.ReplaceAll(text, ownLines, "")); program != "" && !agentIsFirst(text) {
		return fmt.Errorf("%s belongs to %s, which would undo a change: %s", resolvConf, program, remedy)
	}
	return nil
}

// owner returns the program that writes resolv.conf, and that program's own way to add the agent.
// It returns "" if the operator maintains the file.
func (m *Machine) owner(text string) (program, remedy string) {
	target, _ := os.Readlink(m.path(resolvConf)) // "" for a regular file
	marks := strings.ToLower(target)
	for line := range strings.Lines(strings.ToLower(text)) {
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			marks += line
		}
	}
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(marks, word) })
	}
	generated := target != "" || has("generated", "do not edit", "created by", "managed by", "overwritten")
	dhclients, _ := filepath.Glob(m.path("/run/dhclient*.pid")) // the pattern is valid
	switch {
	case !generated && len(dhclients) > 0, generated && has("dhclient"): // Debian's script leaves no comment
		return "dhclient", `add "prepend domain-name-servers 127.0.0.1;" to /etc/dhcp/dhclient.conf, and renew the lease`
	case !generated:
		return "", ""
	case has("networkmanager"):
		return "NetworkManager", `install systemd-resolved, or run "nmcli connection modify NAME ipv4.dns 127.0.0.1" and "nmcli connection up NAME"`
	case has("systemd/resolve"):
		return "systemd-resolved", "turn on its DNSStubListener, and make the file a link to /run/systemd/resolve/stub-resolv.conf"
	case has("dhcpcd"):
		return "dhcpcd", `write "nameserver 127.0.0.1" into /etc/resolv.conf.head, and run "dhcpcd -n"`
	case has("resolvconf"):
		return "resolvconf", `write "nameserver 127.0.0.1" into /etc/resolvconf/resolv.conf.d/head, and run "resolvconf -u"`
	case has("netconfig"):
		return "netconfig", `put 127.0.0.1 first in NETCONFIG_DNS_STATIC_SERVERS, and run "netconfig update -f"`
	}
	return "another program", "make 127.0.0.1 the first name server in that program's settings"
}

// recursorsIn returns the name servers in the text of a resolv.conf that the agent can use as recursors.
func recursorsIn(text string) (all []upstream.Address) {
	for _, server := range Nameservers(text) {
		if a, ok := recursorFor(server, "no"); ok {
			all = append(all, a)
		}
	}
	return all
}

// withoutAgent removes the agent from the text of a resolv.conf. If the agent was the only name server, the agent's recursors replace it.
// s is nil if the agent's configuration is invalid.
func withoutAgent(text string, s *configs.Settings) string {
	text = strings.ReplaceAll(text, ownLines, "")
	if s != nil && len(Nameservers(text)) == 0 {
		var lines string
		for _, a := range s.DNS.Recursion.Upstreams {
			if a.Transport == upstream.Plain && a.Addr.Port() == upstream.PlainPort {
				lines += "nameserver " + a.Addr.Addr().String() + "\n"
			}
		}
		text = lines + text
	}
	return cmp.Or(text, "\n") // the file must stay
}
