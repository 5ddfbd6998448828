//go:build interop

package machines

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// scripts/test-machines.sh puts these packages on every machine.
const (
	presentPackage  = "/srv/consul.deb"
	formerPackage   = "/srv/consul-former.deb"
	release4Package = "/srv/consul-0.4.0.deb" // an upgrade converts what its flag -resolver has written
	release5Package = "/srv/consul-0.5.0.deb" // an upgrade cures the faults of its resolver
)

// network is the prefix of a site's addresses.
type network string

const (
	privateIPv4 network = "10.9.0.0/24"
	publicIPv4  network = "11.0.0.0/24" // the ranges for documentation do not count as public
	privateIPv6 network = "fd00:9::/64"
)

// The last bytes of the addresses in a site.
const (
	routerHost  = 1
	serverHost  = 2
	clientHost  = 10
	leasedHost  = 11  // the client's second lease
	privateHost = 108 // what the cluster's zones answer
	outsideHost = 207 // what the upstream answers for outside names
	publicHost  = 208 // what the upstream answers for the names in the cluster's zones
)

func (n network) prefix() netip.Prefix { return netip.MustParsePrefix(string(n)) }

func (n network) isIPv6() bool { return n.prefix().Addr().Is6() }

func (n network) address(host byte) string {
	bytes := n.prefix().Addr().AsSlice()
	bytes[len(bytes)-1] = host
	addr, _ := netip.AddrFromSlice(bytes)
	return addr.String()
}

func (n network) recordType() string {
	if n.isIPv6() {
		return "AAAA"
	}
	return "A"
}

// static returns the script that gives a link a fixed address with ifupdown.
func (n network) static(link string, host byte, more ...string) string {
	family := "inet"
	if n.isIPv6() {
		family, more = "inet6", append(more, "dad-attempts 0", "accept_ra 0")
	}
	if host != routerHost {
		more = append(more, "gateway "+n.address(routerHost))
	}
	return ifupdown(link, family+" static", append(more, fmt.Sprintf("address %s/%d", n.address(host), n.prefix().Bits()))...)
}

func ifupdown(link, method string, options ...string) string {
	lines := append([]string{"auto " + link, "iface " + link + " " + method}, options...)
	return file("/etc/network/interfaces.d/"+link, lines...) + "systemctl enable networking\n"
}

// site is a router, a server and a client of one kind.
type site struct {
	kind
	t                      *testing.T
	router, server, client *machine
	steps                  []string // those that have begun
}

// newSite boots the machines, and starts a cluster with the package deb on the server. The client gets no package.
func newSite(t *testing.T, k kind, deb string) *site {
	if *bootScript == "" {
		harness.Unavailable(t, "it needs the files that make test-machines prepares")
	}
	s := &site{kind: k, t: t}
	s.router = s.newMachine("router", routerHost, s.routerSetUp())
	s.server = s.newMachine("server", serverHost, s.network.static("eth0", serverHost)+resolvConf(s.network)+s.serverSetUp)
	certificate := s.router.run("cat /etc/unbound/tls.pem")
	s.client = s.newMachine("client", clientHost, file("/etc/ssl/certs/ca-certificates.crt", certificate)+s.setUp)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the steps so far: %s", strings.Join(s.steps, ", "))
		}
	})
	s.awaitNetwork()

	s.server.run("dpkg -i " + deb)
	if s.serverSetUp != "" && s.server.hasRelease4() { // that release would choose a bridge
		s.server.run("consul init -bind=" + s.network.address(serverHost))
	} else {
		s.server.run("consul init -resolver")
		s.server.run("getent ahosts " + nodeName + ". a." + outsideDomain + ".")
	}
	for _, name := range []string{zoneName, nameBelowSearchDomain} {
		s.createZone(name)
	}
	return s
}

func (s *site) newMachine(name string, host int, setUp string) *machine {
	m := &machine{t: s.t, name: name, number: host, router: s.router}
	m.powerOn(file("/etc/hostname", name) + file("/etc/hosts", "127.0.0.1 localhost", "::1 localhost", "127.0.1.1 "+name) + `
		rm -f /etc/resolv.conf
		sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf
		mkdir -p /var/log/journal
		systemctl add-wants sysinit.target systemd-journald.service systemd-journal-flush.service
		systemctl add-wants multi-user.target dbus.service network-online.target
		useradd --create-home --shell /bin/bash --no-log-init alice
		echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
	` + setUp)
	return m
}

// createZone creates the zone directly above name, with a record for name.
func (s *site) createZone(name string) {
	s.server.run(fmt.Sprintf(`name=%s; consul dns zone create "${name#*.}"; consul dns record set -ttl=0 $name %s %s`,
		name, s.network.recordType(), s.network.address(privateHost)))
}

func (s *site) routerSetUp() string {
	n, self := s.network, s.network.address(routerHost)
	dhcp := []string{"port=0", "interface=lan", "no-ping", "dhcp-authoritative", "dhcp-hostsfile=/etc/dhcp-hosts"}
	if n.isIPv6() {
		dhcp = append(dhcp, "dhcp-range="+n.address(0)+",ra-only",
			"dhcp-option=option6:dns-server,["+self+"]", "dhcp-option=option6:domain-search,"+s.searchDomain)
	} else {
		dhcp = append(dhcp, "dhcp-range="+n.address(0)+",static",
			"dhcp-option=option:dns-server,"+self, "dhcp-option=option:domain-name,"+s.searchDomain)
	}
	record := func(name string, host byte) string {
		return fmt.Sprintf(`local-data: "%s. %s %s"`, name, n.recordType(), n.address(host))
	}
	return n.static("lan", routerHost, "pre-up ip link add lan type bridge mcast_snooping 0") +
		file("/etc/dnsmasq.conf", dhcp...) + lease(n, clientHost) + daemon("dhcp", "/usr/sbin/dnsmasq -k") +
		fmt.Sprintf("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=%s -addext subjectAltName=DNS:%[1]s "+
			"-keyout /etc/unbound/tls.key -out /etc/unbound/tls.pem\n", upstreamName) +
		unbound("interface: "+self+"@53", "interface: "+self+"@853",
			"tls-service-pem: /etc/unbound/tls.pem", "tls-service-key: /etc/unbound/tls.key",
			"local-zone: . static", "local-zone: "+outsideDomain+". redirect", record(outsideDomain, outsideHost),
			record(zoneName, publicHost), record(nameInSearchDomain, outsideHost))
}

// lease returns the script that reserves an address for the client at the DHCP server.
func lease(n network, host byte) string {
	if n.isIPv6() {
		return file("/etc/dhcp-hosts")
	}
	return file("/etc/dhcp-hosts", (&machine{number: clientHost}).hardwareAddress()+","+n.address(host))
}

// unbound returns the script that sets up a name server.
func unbound(settings ...string) string {
	common := []string{
		"server:", `chroot: ""`, `username: ""`, "module-config: iterator", "access-control: 0.0.0.0/0 allow", "access-control: ::/0 allow",
	}
	return file("/etc/unbound/unbound.conf", append(common, settings...)...) + daemon("upstream", "/usr/sbin/unbound -d -p", "Type=notify")
}

// daemon returns the script that enables a unit for a command.
func daemon(name, command string, settings ...string) string {
	unit := append([]string{"[Unit]", "After=network-online.target", "[Service]", "ExecStart=" + command}, settings...)
	return file("/etc/systemd/system/"+name+".service", unit...) + "systemctl add-wants multi-user.target " + name + "\n"
}

// hasRelease4 reports whether release 0.4.0 is installed.
func (m *machine) hasRelease4() bool { return strings.Contains(m.run("consul version"), "+0.4.") }
