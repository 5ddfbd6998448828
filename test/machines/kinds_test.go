//go:build interop

package machines

import "cmp"

// kind is one way in which a client machine is set up.
type kind struct {
	name         string
	setUp        string  // a script that runs before the client's first boot
	serverSetUp  string  // the same for the server
	network      network // default: privateIPv4
	searchDomain string  // what DHCP hands out; default: defaultSearchDomain
	address      string  // at which the cluster must list the client; default: clientHost in the network

	refused     bool // the product must refuse to change this resolver
	lateFlag    bool // the machine first enrols without -resolver
	reinstalled bool // the package is removed and installed again before the purge

	brokenByRelease4 []string // the names that -resolver of release 0.4.0 breaks until the upgrade

	secondAddress string // what eth0 gets for good after the enrolment; the cluster cannot reach it
	newLease      bool   // DHCP gives the client another address while its agent runs
}

// slaacAddress is the address that the client derives from its hardware address.
const slaacAddress = "fd00:9::ff:fe00:a"

func kinds() []kind {
	const n = privateIPv4
	static, upstream := n.static("eth0", clientHost), n.address(routerHost)
	all := []kind{
		{name: "plain", setUp: static + resolvConf(n)},
		{name: "plain-late-flag", setUp: static + resolvConf(n), lateFlag: true, reinstalled: true},
		{name: "plain-rotate", setUp: static + resolvConf(n, "options rotate"), refused: true},
		{name: "plain-ipv6", network: privateIPv6, setUp: privateIPv6.static("eth0", clientHost) + resolvConf(privateIPv6)},

		{name: "resolved", setUp: static + resolved("DNS="+upstream), reinstalled: true},
		{name: "resolved-tls", brokenByRelease4: []string{anyOutsideName, nodeName},
			setUp: static + resolved("DNS="+upstream+"#"+upstreamName, "DNSOverTLS=yes")},
		{name: "resolved-local-upstream", brokenByRelease4: []string{anyOutsideName}, setUp: static + resolved("DNS=127.0.2.1") +
			unbound("interface: 127.0.2.1", "forward-zone:", "name: .", "forward-addr: "+upstream)},
		{name: "resolved-later-drop-in", setUp: static + resolved() +
			file("/etc/systemd/resolved.conf.d/dns_servers.conf", "[Resolve]", "DNS="+upstream)},

		{name: "networkd", setUp: networkd("DHCP=ipv4") + resolved()},
		{name: "networkd-all-links", setUp: networkd("DHCP=ipv4") + resolved() + "sed -i s/Name=eth0/Type=ether/ /etc/systemd/network/*\n"},
		{name: "networkd-zone-is-search-domain", searchDomain: "example.org", setUp: networkd("DHCP=ipv4") + resolved()},
		{name: "networkd-ipv6", network: privateIPv6, address: slaacAddress, setUp: networkd("IPv6AcceptRA=yes") + resolved()},

		{name: "address-docker", network: publicIPv4, serverSetUp: guestBridges(),
			setUp: publicIPv4.static("eth0", clientHost) + resolvConf(publicIPv4) + guestBridges()},
		{name: "address-larger-subnet", secondAddress: "172.16.0.10/12", newLease: true, setUp: networkd("DHCP=ipv4") + resolved()},
		{name: "address-ipv4-beside-ipv6", network: privateIPv6, address: slaacAddress, secondAddress: "172.16.0.10/12",
			setUp: networkd("IPv6AcceptRA=yes") + resolved()},
		{name: "address-ipv6-privacy", network: privateIPv6, address: slaacAddress,
			setUp: networkd("IPv6AcceptRA=yes", "IPv6PrivacyExtensions=yes") + resolved()},

		// Fedora and Ubuntu's desktop ask resolved through its NSS module.
		{name: "network-manager", setUp: networkManager("dns=systemd-resolved") + resolved() + nssResolve},
		{name: "nss-resolve", setUp: static + resolved() + nssResolve + "rm /etc/resolv.conf\n" + resolvConf(n)},

		// These programs write resolv.conf themselves.
		{name: "foreign-network-manager", setUp: networkManager("dns=default", "rc-manager=file", "systemd-resolved=false"), refused: true},
		{name: "foreign-link", setUp: networkManager("dns=default", "rc-manager=symlink", "systemd-resolved=false") +
			"ln -s /run/NetworkManager/resolv.conf /etc/resolv.conf\n", refused: true},
		{name: "foreign-dhclient", setUp: ifupdown("eth0", "inet dhcp") + "touch /etc/resolv.conf\n", refused: true},
	}
	for i := range all {
		k := &all[i]
		k.network = cmp.Or(k.network, n)
		k.searchDomain = cmp.Or(k.searchDomain, defaultSearchDomain)
		k.address = cmp.Or(k.address, k.network.address(clientHost))
	}
	return all
}

// The following functions return parts of a kind's setUp.

const nssResolve = "sed -i 's/^hosts:.*/hosts: files resolve [!UNAVAIL=return] dns/' /etc/nsswitch.conf\n"

func resolvConf(n network, more ...string) string {
	return file("/etc/resolv.conf", append([]string{"nameserver " + n.address(routerHost)}, more...)...)
}

// guestBridges adds Docker's bridge, and one with a container whose name no list has.
func guestBridges() string {
	return ifupdown("docker0", "inet static", "address 172.17.0.1/16", "pre-up ip link add docker0 type bridge") +
		ifupdown("guests", "inet static", "address 192.168.77.1/24", "pre-up ip link add guests type bridge",
			"pre-up ip link add guest0 up master guests type veth peer name guest1", "pre-up ip link set guest1 up")
}

func resolved(settings ...string) string {
	return file("/etc/systemd/resolved.conf", append([]string{"[Resolve]", "FallbackDNS="}, settings...)...) + `
		ln -s ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
		systemctl enable systemd-resolved
	`
}

func networkd(settings ...string) string {
	lines := []string{"[Match]", "Name=eth0", "[DHCPv4]", "UseDomains=yes", "[IPv6AcceptRA]", "UseDomains=yes", "[Network]"}
	return file("/etc/systemd/network/eth0.network", append(lines, settings...)...) + "systemctl enable systemd-networkd\n"
}

func networkManager(settings ...string) string {
	return file("/etc/NetworkManager/conf.d/dns.conf", append([]string{"[main]"}, settings...)...) +
		file("/etc/NetworkManager/system-connections/eth0.nmconnection",
			"[connection]", "id=eth0", "type=ethernet", "interface-name=eth0", "[ipv4]", "method=auto", "may-fail=false") + `
		chmod 600 /etc/NetworkManager/system-connections/*
		systemctl enable NetworkManager
	`
}
