//go:build interop

package machines

import (
	"fmt"
	"strings"
	"testing"
)

// These cases check what the client's programs get when something else on the machine is in the way. Most begin with release 0.5.0,
// because its machines must be cured by the upgrade alone.

// instances is more than an answer without EDNS has.
const instances = 8

// enrolRelease5 returns a site whose client has turned the resolver on with release 0.5.0.
func enrolRelease5(t *testing.T, kind string) *site {
	s := siteOfKind(t, kind, release5Package)
	s.client.run("consul enroll -file=/root/invitation -resolver")
	return s
}

func (s *site) upgradeClient() {
	s.t.Helper()
	s.step("upgrade")
	s.withoutGap("dpkg -i "+presentPackage, anyOutsideName)
}

func lookUpEarly(t *testing.T) {
	s := enrolRelease5(t, "networkd")
	s.server.run(fmt.Sprintf("for i in $(seq %d); do consul services register -name=web -id=web$i -address=10.1.0.$i -port=80; done", instances))
	const lookUp = "/usr/bin/getent ahostsv4 web.service.consul."
	getsAll := func() {
		t.Helper()
		s.says("echo $("+lookUp+" | grep -c STREAM) instances", 0, fmt.Sprint(instances, " instances"))
	}
	getsAll()

	s.step("boot release 0.5.0 with lookups before the agent")
	s.client.run(file("/etc/systemd/system/consul.service.d/early.conf", "[Service]", strings.Repeat("ExecStartPre=-"+lookUp+"\n", 8)))
	s.reboot()
	s.upgradeClient()
	getsAll()

	s.step("boot with lookups before the agent")
	s.reboot()
	s.client.run("journalctl -b -u systemd-resolved | grep 'degraded feature set.*:8600'") // otherwise the case tests nothing
	getsAll()
	s.says("consul doctor", 0, "this machine resolves the names")

	s.step("forbid TCP to the agent, as SELinux does")
	s.client.run("ip rule add pref 10 ipproto tcp dport 8600 prohibit; ip rule add pref 20 lookup local; ip rule delete pref 0")
	const remedy = "semanage port -a -t dns_port_t -p tcp 8600"
	s.says("consul doctor", 0, remedy)
	s.says("consul resolver on", 0, remedy)
	s.client.run("systemctl stop consul; resolvectl reset-server-features; systemctl start consul")
	getsAll()
}

func askResolvedByNSS(t *testing.T) {
	s := enrolRelease5(t, "nss-resolve")
	stopOnce := func() {
		t.Helper()
		s.step("stop the agent once")
		s.client.run("systemctl stop consul")
		s.checkOutside()
		s.client.run("systemctl start consul")
	}
	stopOnce()
	s.upgradeClient()
	s.checkRunning(true)
	stopOnce()
	s.checkRunning(true)
	s.says("dig +short "+nodeName, 0, s.network.address(serverHost)) // dig reads resolv.conf itself
}

func losePort53(t *testing.T) {
	s := enrolRelease5(t, "plain")
	s.upgradeClient()

	s.step("boot with another program on port 53")
	s.client.run(unbound("interface: 127.0.0.1", "forward-zone:", "name: .", "forward-addr: "+s.network.address(routerHost)) +
		file("/etc/systemd/system/consul.service.d/late.conf", "[Unit]", "After=upstream.service"))
	s.reboot()
	s.checkAgent()
	s.checkOutside()
	for command, status := range map[string]int{"consul doctor": 1, "consul status": 2} {
		s.says(command, status, "address already in use")
		s.says(command, status, "consul resolver off")
	}
	s.client.run("systemctl stop consul")
	s.says("consul doctor | grep -A1 'tcp 127.0.0.1:53'", 0, "consul resolver off")
	s.client.run("systemctl start consul")

	s.step("follow the advice")
	s.client.run("consul resolver off")
	s.checkRunning(false)

	s.step("free the port after the agent's start")
	s.client.run("systemctl stop upstream; consul resolver on; systemctl stop consul; systemctl start upstream consul; systemctl stop upstream")
	s.client.run("consul resolver on")
	s.checkRunning(true)
}

func keepReverseNames(t *testing.T) {
	s := enrolRelease5(t, "plain")
	const companyName = "client." + defaultSearchDomain
	s.router.run(fmt.Sprintf(`echo 'local-data-ptr: "%s %s"' >>/etc/unbound/unbound.conf; systemctl restart upstream`, s.address, companyName))
	s.upgradeClient()
	s.checkRunning(true)
	s.says("dig @127.0.0.1 -p 8600 +short -x "+s.address, 0, "client.node.dc1.consul")
	s.says("hostname -A", 0, companyName)
	s.says("dig +tcp +short -x "+s.address, 0, companyName)
	s.says("getent hosts "+s.network.address(serverHost), 0, "server.node.dc1.consul") // the upstream denies it

	s.step("forward the reverse zone to the recursors")
	s.server.run("consul dns zone create -forward=recursors 10.in-addr.arpa")
	s.says("dig @127.0.0.1 -p 8600 +short -x "+s.address, 0, companyName)

	s.step("stop the upstream")
	s.router.run("systemctl stop upstream")
	s.client.run("systemctl restart consul")
	s.says("dig +short -x "+s.address, 0, "client.node.dc1.consul")
}

// ignoreAgentsLinks gives the configuration directory to the agent's user, as other packages of Consul do.
func ignoreAgentsLinks(t *testing.T) {
	s := siteOfKind(t, "plain", presentPackage)
	s.enrol(false)
	const install, state = "dpkg -i " + presentPackage, "stat -c '%n %a %U:%G %s' "
	s.client.run("cd /srv; for name in secret linked chained; do install -m 640 /dev/null $name; done")
	before := s.client.run(state + "/srv/secret /srv/chained")

	s.step("install with root's links")
	s.client.run(`ln -s ../../srv/linked /etc/consul.d/linked.hcl; ln -s /var/lib/consul/hop /etc/consul.d/chained.hcl
		runuser -u consul -- ln -s /srv/chained /var/lib/consul/hop; ` + install + "; rm /etc/consul.d/chained.hcl; systemctl restart consul")
	s.says(state+"/srv/linked", 0, "640 root:consul")

	s.step("install with the agent's links")
	s.client.run(`chown consul /etc/consul.d; install -m 640 /dev/null /etc/consul.d/new.hcl
		runuser -u consul -- ln -s /srv/secret /etc/consul.d/machine-resolver.hcl; ` + install)
	s.says(state+"/etc/consul.d/new.hcl", 0, "640 root:consul")
	s.client.run("mv /etc/consul.d/machine-resolver.hcl /root; systemctl restart consul")

	s.step("turn the resolver on with the agent's link")
	s.client.run("chmod 644 /srv/secret; mv /root/machine-resolver.hcl /etc/consul.d; consul resolver on; chmod 640 /srv/secret")
	s.checkRunning(true)
	if after := s.client.run(state + "/srv/secret /srv/chained"); after != before {
		t.Errorf("the files behind the links have changed:\n%s\nwant:\n%s", after, before)
	}
}
