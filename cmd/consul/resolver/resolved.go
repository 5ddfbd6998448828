package resolver

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/upstream"
)

// This file reads the state of systemd-resolved.

const (
	stubAddr, proxyStubAddr = "127.0.0.53", "127.0.0.54"
	// stubConf lists the search domains of all links.
	stubConf = "/run/systemd/resolve/stub-resolv.conf"
	// global is the key of resolved's own settings in the result of Machine.setting. No link can have this name.
	global = ""
)

var (
	settingLine = regexp.MustCompile(`^(?:Global|Link \d+ \((.+?)\)|(Delegate \S+?)):(?: |$)`)
	versionLine = regexp.MustCompile(`^systemd (\d+)(?: \(v?\d+\.(\d+))?`)
)

// setting returns the values that a command such as "resolvectl dns" prints, keyed by link name.
func (m *Machine) setting(ctx context.Context, name string) (map[string][]string, error) {
	out, err := m.Run(ctx, "resolvectl", name)
	byLink, link := map[string][]string{}, global
	for line := range strings.SplitSeq(out, "\n") {
		if head := settingLine.FindStringSubmatch(line); head != nil { // other lines continue a long list
			link, line = cmp.Or(head[1], head[2]), line[len(head[0]):]
		}
		byLink[link] = append(byLink[link], strings.Fields(line)...)
	}
	return byLink, err
}

// resolvedBefore reports whether systemd-resolved is older than the given version.
// If resolvectl cannot report its version, it counts as very old.
func (m *Machine) resolvedBefore(ctx context.Context, major, minor int) bool {
	out, _ := m.Run(ctx, "resolvectl", "--version")
	version := []int{0, 0}
	if found := versionLine.FindStringSubmatch(out); found != nil {
		version[0], _ = strconv.Atoi(found[1])
		version[1], _ = strconv.Atoi(found[2]) // 0 if it is missing
	}
	return slices.Compare(version, []int{major, minor}) < 0
}

// domains returns the domains of the agent's link, and those of all other links.
func (m *Machine) domains(ctx context.Context) (own, others []string, _ error) {
	byLink, err := m.setting(ctx, "domain")
	for link, names := range byLink {
		for _, name := range names {
			switch name = strings.ToLower(strings.Trim(name, "~.")); {
			case link == linkName:
				own = append(own, name)
			case name != "":
				others = append(others, name)
			}
		}
	}
	slices.Sort(own)
	slices.Sort(others)
	return own, others, err
}

// GlobalServers returns the name servers that the texts of systemd-resolved's configuration files set, in the order given. Each
// DNS= line adds to the list, and an empty one clears it. The result is not nil.
func GlobalServers(texts []string) []string {
	servers := []string{}
	for line := range strings.Lines(strings.Join(texts, "\n")) {
		key, value, _ := strings.Cut(line, "=")
		if strings.TrimSpace(key) != "DNS" {
			continue
		}
		if strings.TrimSpace(value) == "" {
			servers = servers[:0]
		}
		servers = append(servers, strings.Fields(value)...)
	}
	return servers
}

// resolvedServers describes the name servers that systemd-resolved queries for external names.
type resolvedServers struct {
	all    []string // as resolvectl prints them
	usable []upstream.Address
}

// serversOfResolved returns resolved's servers. If globals is not nil, it replaces the present global servers.
func (m *Machine) serversOfResolved(ctx context.Context, globals []string) (s resolvedServers, _ error) {
	servers, err := m.setting(ctx, "dns")
	if err != nil {
		return s, fmt.Errorf(`%w: see "systemctl status systemd-resolved"`, err)
	}
	tls, tlsErr := m.setting(ctx, "dnsovertls")
	isDefault, routeErr := m.setting(ctx, "default-route")
	if globals != nil {
		servers[global] = globals
	}
	links := make([]string, 0, len(servers))
	for link := range servers {
		if link != linkName && !slices.Contains(isDefault[link], "no") {
			links = append(links, link)
		}
	}
	slices.Sort(links)
	for _, link := range links {
		for _, text := range servers[link] {
			s.all = append(s.all, text)
			if a, ok := recursorFor(text, strings.Join(tls[link], "")); ok {
				s.usable = append(s.usable, a)
			}
		}
	}
	return s, cmp.Or(tlsErr, routeErr)
}

// recursorFor converts a name server, such as 10.0.0.53#name, for the agent. tls is the server's setting DNSOverTLS. The agent has
// no opportunistic encryption, and must not send queries in plain text that the machine encrypts.
func recursorFor(server, tls string) (_ upstream.Address, ok bool) {
	host, name, _ := strings.Cut(server, "#")
	switch {
	case strings.Contains(host, "%"), tls == "opportunistic": // the agent cannot bind to a link
		return upstream.Address{}, false
	case tls == "yes":
		host = strings.TrimSuffix("tls://"+host+"#"+name, "#")
	}
	a, err := upstream.Parse(host)
	return a, err == nil && !a.Addr.Addr().IsLinkLocalUnicast() && a.Addr != netip.MustParseAddrPort(agentOnPort53)
}
