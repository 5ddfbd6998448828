//go:build interop

package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// runResolverCases runs the cases that are not part of every machine's life.
func runResolverCases(t *testing.T) {
	for name, run := range map[string]func(*testing.T){
		"case-zones":             routeZones,
		"case-changed-recursors": keepChangedRecursors,
		"case-early-lookups":     lookUpEarly,
		"case-nss-resolve":       askResolvedByNSS,
		"case-port-53-taken":     losePort53,
		"case-reverse-names":     keepReverseNames,
		"case-agents-links":      ignoreAgentsLinks,
		"case-undo-plain":        func(t *testing.T) { undoAndRepeat(t, "plain") },
		"case-undo-resolved":     func(t *testing.T) { undoAndRepeat(t, "resolved") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t)
		})
	}
}

// siteOfKind returns a site whose client has the package deb, and an invitation.
func siteOfKind(t *testing.T, name, deb string) *site {
	all := kinds()
	s := newSite(t, all[slices.IndexFunc(all, func(k kind) bool { return k.name == name })], deb)
	s.client.run("dpkg -i " + deb)
	s.invite()
	return s
}

// says waits until a script on the client has an exit status, and prints a text.
func (s *site) says(script string, status int, want string) {
	s.t.Helper()
	s.client.await(script, func() error {
		out, _ := s.client.try(fmt.Sprintf("(%s) 2>&1 && echo status 0 || echo status $?", script))
		if !strings.Contains(out, want) || !strings.HasSuffix(strings.TrimSpace(out), fmt.Sprint("status ", status)) {
			return fmt.Errorf("got %q, want %q and the status %d", out, want, status)
		}
		return nil
	})
}

func routeZones(t *testing.T) {
	s := siteOfKind(t, "networkd", presentPackage)
	s.enrol(true)
	const own = "own." + outsideDomain
	record := func(name string) string {
		return fmt.Sprintf("consul dns record set -ttl=0 %s A %s", name, s.network.address(privateHost))
	}

	s.step("a zone falls through")
	s.server.run("consul dns zone create -fall-through " + outsideDomain + "; " + record(own))
	s.client.await("its record", func() error { return s.resolves(own, privateHost) })
	s.must(s.resolves("below."+own, outsideHost))
	s.client.run("systemctl stop consul")
	s.checkOutside()
	s.client.run("systemctl start consul")

	s.step("a record cannot be routed")
	s.server.run(record(outsideDomain))
	s.says("consul doctor", 1, "the DNS zone "+outsideDomain)
	s.says("consul status", 2, "the DNS zone "+outsideDomain)
	s.server.run("consul dns zone delete -yes " + outsideDomain)
	s.client.await("the deletion", func() error { return s.resolves(own, outsideHost) })

	s.step("others disturb the link")
	for _, script := range []string{"systemctl restart systemd-resolved systemd-networkd", "resolvectl revert consul-dns", "ip link delete consul-dns"} {
		s.client.run(script)
		s.checkRunning(true)
	}

	s.step("the agent's user writes hostile lists")
	s.client.run(`systemctl stop consul; cd /var/lib/consul; echo '{"Zones":[{"Name":"linked.example"}]}' >/root/list; ln -sf /root/list dns-zones.json`)
	s.says("journalctl -u consul-resolver", 0, "symbolic links")
	s.client.run(`cd /var/lib/consul; rm dns-zones.json
		echo '{"Domains":["."],"Zones":[{"Name":""},{"Name":"a b"},{"Name":"valid.example"}]}' >dns-zones.json`)
	s.says("resolvectl domain consul-dns", 0, ": ~consul ~valid.example\n")
	s.checkOutside()
}

func undoAndRepeat(t *testing.T, name string) {
	s := siteOfKind(t, name, presentPackage)
	s.enrol(false)

	s.step("programs do not use DNS")
	s.client.run("sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf")
	before := s.resolverFiles()
	s.says("consul resolver on", 1, "the changes were undone")
	s.checkResolverFiles(before)
	s.client.run("sed -i 's/^hosts:.*/hosts: files dns/' /etc/nsswitch.conf")
	s.checkRunning(false)

	s.step("the unit would not start again")
	s.client.run(file("/etc/systemd/system/consul.service.d/x.conf", "[Service]", "EnvironmentFile=/nope") + "systemctl daemon-reload")
	s.says("consul doctor", 1, "needs /nope")
	s.says("consul status", 2, "needs /nope")
	s.client.run("consul resolver on || true; systemctl is-active consul; consul resolver off; systemctl is-active consul")
	s.client.run("rm -r /etc/systemd/system/consul.service.d; systemctl daemon-reload")

	s.step("turn the resolver off while a file is broken")
	s.client.run("consul resolver on; echo 'service {' >/etc/consul.d/x.hcl; consul resolver off; rm /etc/consul.d/x.hcl; systemctl reload consul")
	s.client.run("consul resolver on")
	s.checkRunning(true)
	s.client.run("consul resolver off")

	s.step("remove and install the package")
	before = s.resolverFiles()
	s.client.run("consul resolver on; dpkg --remove consul")
	s.checkResolverFiles(before)
	s.client.run("dpkg -i " + presentPackage)
	s.enrol(true)
	s.says("consul enroll -resolver </dev/null", 0, "Nothing was changed")
	s.client.reboot()
	s.checkRunning(true)
}

func keepChangedRecursors(t *testing.T) {
	s := siteOfKind(t, "resolved", release4Package)
	s.client.run(`consul enroll -file=/root/invitation -resolver; echo 'recursors = ["10.9.0.77"]' >/etc/consul.d/more.hcl`)
	before := s.resolverFiles()
	s.client.run("dpkg -i " + presentPackage)
	s.checkResolverFiles(before)
	s.says("consul doctor || true", 0, "replaces the machine's name servers")

	s.client.run("rm /etc/consul.d/more.hcl; systemctl reload consul")
	s.withoutGap("consul resolver on", anyOutsideName, nodeName)
	s.client.run("systemctl stop consul")
	s.checkStopped()
}
