package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	machineresolver "consul.internal/cmd/consul/resolver"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
	"consul.internal/model/upstream"
)

// dnsPort is the standard DNS port, the only one that resolv.conf supports.
const dnsPort = 53

// resolver is a local DNS resolver that can forward a domain to the agent.
type resolver struct {
	name   string
	files  []string       // glob patterns for the resolver's configuration files
	line   *regexp.Regexp // matches the address that the domain is forwarded to
	write  string         // path of the suggested configuration file
	text   string         // suggested file contents
	reload string         // command that applies the new configuration
	others []string       // non-agent servers that also receive queries for the domain
}

// switchedResolver checks a resolver that "consul resolver on" has set up for this agent, and reports whether there is one.
func (p *checker) switchedResolver(ctx context.Context, domain string) (isOn bool) {
	if p.Paths.DataDir != packageData {
		return false
	}
	m := machineresolver.ThisMachine(nil)
	m.Root = p.root
	found := m.Check(ctx)
	p.show(found)
	if m.IsOn() && len(found) == 0 {
		p.found.Pass("dns", "this machine resolves the names under %s, and the cluster's zones", domain)
	}
	return m.IsOn()
}

// isWildcard reports whether the addresses of this node's name come from a name server that answers every name in the domain.
func (p *checker) isWildcard(ctx context.Context, addrs []netip.Addr) bool {
	if slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.Unmap() == p.Addresses.AdvertiseLAN }) {
		return false
	}
	others, _ := p.lookup(ctx, "absent.addr."+p.DNS.Domain) // an agent denies this name
	return len(others) > 0
}

// localResolver checks whether programs on this machine can resolve the agent's names
// through the system resolver, and says which configuration is missing.
func (p *checker) localResolver(ctx context.Context) {
	if len(p.Addresses.DNS) == 0 {
		p.found.Add(condition.DNSOff, "the agent's DNS server is off")
		return
	}
	at, domain := reachable(p.Addresses.DNS[0]), strings.TrimSuffix(p.DNS.Domain, ".")
	if p.switchedResolver(ctx, domain) {
		return
	}
	if p.self != nil {
		name := p.Node.Name + ".node." + p.Node.Datacenter + "." + p.DNS.Domain
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		if addrs, err := p.lookup(ctx, name); err == nil && len(addrs) > 0 && !p.isWildcard(ctx, addrs) {
			p.found.Pass("dns", "this machine's resolver resolves %s", strings.TrimSuffix(name, "."))
			return
		}
	}
	servers := p.nameservers()
	if at.Port() == dnsPort && slices.Contains(servers, at.Addr()) {
		p.found.Pass("dns", "/etc/resolv.conf points to the agent")
		return
	}
	r := p.resolver(servers, at, domain)
	if r == nil {
		cure := fmt.Sprintf(
			"install dnsmasq and write into /etc/dnsmasq.d/consul.conf:\n%s\n"+
				"or set ports { dns = 53 } and recursors for the agent, and write into /etc/resolv.conf:\nnameserver %s",
			dnsmasqLine(at, domain), at.Addr())
		if slices.ContainsFunc(servers, netip.Addr.IsLoopback) {
			cure = fmt.Sprintf("let this machine's own resolver forward %s to %s; docs/guides/forwarding-by-hand.md has the lines for unbound and BIND", domain, at)
		} else if at.Port() == dnsPort {
			cure = "give the agent recursors, and write into /etc/resolv.conf:\nnameserver " + at.Addr().String()
		}
		p.found.Add(p.orSwitch(ctx, cure),
			"names under %s can only be resolved by querying the agent directly (dig @%s -p %d): no local resolver forwards them",
			domain, shell.Word(at.Addr().String()), at.Port())
		return
	}
	cure := fmt.Sprintf("write into %s:\n%s\nthen: %s", r.write, r.text, r.reload)
	if len(r.others) > 0 && len(p.DNS.Recursion.Upstreams) == 0 {
		cure = fmt.Sprintf("give the agent recursors = [\"%s\"], and %s", strings.Join(r.others, `", "`), cure)
	}
	switch forwarded, wrong := p.forwardsTo(r, at, domain); {
	case forwarded && len(r.others) > 0:
		p.found.Add(condition.ForwardingMissing.As(condition.Degraded).Detailed(cure),
			"%s also sends queries for %s to %s, which does not know that domain",
			r.name, domain, strings.Join(r.others, ", "))
	case wrong != "":
		p.found.Add(condition.ForwardingMissing.As(condition.Degraded).Detailed(cure),
			"%s forwards %s to %s, but the agent listens at %s", r.name, domain, wrong, at)
	case !forwarded:
		p.found.Add(p.orSwitch(ctx, cure), "%s does not forward %s to the agent yet", r.name, domain)
	case p.self != nil:
		p.found.Add(condition.ForwardingUnused.With(r.name),
			"%s is configured to forward %s to the agent, but names do not resolve", r.name, domain)
	default:
		p.found.Pass("dns", "%s forwards %s to the agent", r.name, domain)
	}
}

// orSwitch recommends "consul resolver on" in place of the manual steps, unless that command would refuse.
func (p *checker) orSwitch(ctx context.Context, byHand string) condition.Problem {
	if p.Paths.DataDir != packageData || p.exists("/etc/dnsmasq.conf") {
		return condition.ForwardingMissing.Detailed(byHand)
	}
	if err := p.refusal(ctx); err != nil {
		return condition.ForwardingMissing.Detailed(byHand + "\nThis must be done by hand, because " + err.Error())
	}
	return condition.ResolverOff
}

func dnsmasqLine(at netip.AddrPort, domain string) string {
	return fmt.Sprintf("server=/%s/%s#%d", domain, at.Addr(), at.Port())
}

// resolver returns the local resolver of this machine: systemd-resolved or dnsmasq. It
// returns nil if neither is found.
func (p *checker) resolver(servers []netip.Addr, at netip.AddrPort, domain string) *resolver {
	quoted := regexp.QuoteMeta(domain)
	switch {
	case slices.Contains(servers, netip.AddrFrom4([4]byte{127, 0, 0, 53})) || p.exists("/run/systemd/resolve/stub-resolv.conf"):
		r := &resolver{
			name: "systemd-resolved", files: []string{"/etc/systemd/resolved.conf", "/etc/systemd/resolved.conf.d/*.conf"},
			line: regexp.MustCompile(`(?ms)^\s*DNS=(\S+)\s*$.*^\s*Domains=[^\n]*~` + quoted +
				`(?:\s|$)|^\s*Domains=[^\n]*~` + quoted + `(?:\s.*?|$).*?^\s*DNS=(\S+)`),
			write:  "/etc/systemd/resolved.conf.d/consul.conf",
			text:   fmt.Sprintf("[Resolve]\nDNS=\nDNS=%s\nDNSSEC=false\nDomains=~%s", at, domain),
			reload: "systemctl restart systemd-resolved",
		}
		r.others = otherServers(p.contents(r), at)
		return r
	case p.exists("/etc/dnsmasq.conf") || p.exists("/etc/dnsmasq.d"):
		return &resolver{
			name: "dnsmasq", files: []string{"/etc/dnsmasq.conf", "/etc/dnsmasq.d/*"},
			line:  regexp.MustCompile(`(?m)^\s*(?:server|local)=/` + quoted + `/(\S+)`),
			write: "/etc/dnsmasq.d/consul.conf", text: dnsmasqLine(at, domain), reload: "systemctl restart dnsmasq",
		}
	}
	return nil
}

// forwardsTo reports whether r is configured to forward domain to the agent's address. If r
// forwards it elsewhere, the second result is that other address.
func (p *checker) forwardsTo(r *resolver, at netip.AddrPort, domain string) (ok bool, wrong string) {
	for _, text := range p.contents(r) {
		for _, m := range r.line.FindAllStringSubmatch(text, -1) {
			target := strings.Join(m[1:], "")
			if target == at.String() || target == fmt.Sprintf("%s#%d", at.Addr(), at.Port()) ||
				(at.Port() == dnsPort && target == at.Addr().String()) {
				return true, ""
			}
			wrong = target
		}
	}
	return false, wrong
}

// contents returns the contents of r's configuration files, in the order in which the resolver reads them.
func (p *checker) contents(r *resolver) (texts []string) {
	for _, pattern := range r.files {
		files, _ := filepath.Glob(p.etc(pattern)) // the patterns are constant
		for _, file := range files {
			if text, err := os.ReadFile(file); err == nil { // skip directories and unreadable files
				texts = append(texts, string(text))
			}
		}
	}
	return texts
}

// otherServers returns the DNS servers in systemd-resolved's configuration, excluding Consul agents. If the agent's port is not 53,
// every server on that port is assumed to be an agent.
func otherServers(files []string, agent netip.AddrPort) (others []string) {
	for _, server := range machineresolver.GlobalServers(files) {
		text, _, _ := strings.Cut(server, "#")
		at, err := upstream.ParseAddr(text, dnsPort)
		isAgent := at == agent || (at.Port() == agent.Port() && at.Port() != dnsPort)
		if err == nil && !isAgent {
			others = append(others, text)
		}
	}
	return others
}

// nameservers returns the addresses in resolv.conf.
func (p *checker) nameservers() (out []netip.Addr) {
	text, err := os.ReadFile(p.etc("/etc/resolv.conf"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.found.Add(condition.ResolvConfUnreadable, "cannot read /etc/resolv.conf: %v", err)
	}
	for _, server := range machineresolver.Nameservers(string(text)) {
		out = append(out, netip.MustParseAddr(server)) // Nameservers has validated it
	}
	return out
}

func (p *checker) exists(path string) bool {
	_, err := os.Stat(p.etc(path))
	return err == nil
}
