//go:build interop

package machines

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"consul.internal/internal/version"
	"consul.internal/test/harness"
)

const repositoryGuide = "docs/guides/repository.md"

// publisher runs "make repository" on this machine, and copies the result to a web server.
type publisher struct {
	dir string
	web *machine
}

// newPublisher creates the keys "owner" and "stranger", and the releases "former" and "present".
func newPublisher(t *testing.T, web *machine) publisher {
	p := publisher{t.TempDir(), web}
	t.Cleanup(func() { p.run("gpgconf --kill all") })
	p.run(`mkdir -m 0700 "$GNUPGHOME"
		for name in owner stranger; do gpg --quiet --batch --passphrase '' --quick-generate-key $name rsa3072 sign never; done
		for pair in former:consul-former present:consul; do (
			mkdir "$DIR/${pair%:*}" && cd "$DIR/${pair%:*}" && package=$LAYER/srv/${pair#*:}
			cp "$package.deb" "$(dpkg-deb -W --showformat='consul_${Version}_${Architecture}.deb' "$package.deb")"
			cp "$package.rpm" "$(rpm -qp "$package.rpm").rpm"
			sha256sum consul* >SHA256SUMS
		) done`)
	web.run("mkdir /srv/www; systemd-run python3 -m http.server --directory /srv/www 80")
	web.insist("curl -fsS http://127.0.0.1/")
	return p
}

func (p publisher) run(script string) {
	p.web.t.Helper()
	pid, _ := p.web.state()
	cmd := exec.Command("bash", "-ec", script)
	cmd.Env = append(os.Environ(), "DIR="+p.dir, "GNUPGHOME="+p.dir+"/keys", "WWW=/proc/"+pid+"/root/srv/www")
	if out, err := cmd.CombinedOutput(); err != nil {
		p.web.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (p publisher) publish(key, releases string) {
	p.web.t.Helper()
	p.run(fmt.Sprintf(`make -s repository BUILD="$DIR" REPOSITORY_KEY=%s RELEASES="%s"
		rm -rf "$WWW/consul" && cp -r "$DIR/repository" "$WWW/consul"`, key, releases))
}

// refuses runs a script that must fail with a text.
func (m *machine) refuses(script, text string) {
	m.t.Helper()
	if out, err := m.try(script); err == nil || !strings.Contains(err.Error(), text) {
		m.t.Fatalf("%q has printed %q with the error %v, want an error with %q", script, out, err, text)
	}
}

// upgrade runs a command that must replace the running agent by the present release, without a lost query or lost data.
func (m *machine) upgrade(command string) {
	m.t.Helper()
	runsPresent := "consul members | grep -F +" + version.Release
	m.insist("consul kv put kept yes && dig @127.0.0.1 -p 8600 +short consul.service.consul | grep .")
	m.refuses(runsPresent, "exit status 1")
	script := harness.Good(os.ReadFile("test/machines/testdata/under-queries.py"))(m.t)
	m.t.Logf("%s: %s", command, m.run(file("/root/under-queries.py", string(script))+"python3 /root/under-queries.py "+command))
	m.insist(runsPresent + " && consul kv get kept && consul doctor")
}

// rpmDependencies tells rpm's empty database about the Debian packages that the RPM needs.
func rpmDependencies() string {
	return file("/root/base.spec", "Name: base", "Version: 1", "Release: 1", "Summary: base", "License: none", "BuildArch: noarch",
		"Provides: shadow-utils util-linux /bin/sh", "%description", "%files") +
		"rpmbuild --quiet -bb /root/base.spec && rpm -i /root/rpmbuild/RPMS/noarch/base-*.rpm\n"
}

func TestRepository(t *testing.T) {
	const both, aptUpdate, dnf = "$DIR/former $DIR/present", "apt-get update --error-on=any", "dnf -y --releasever=1 --refresh "
	all := emptyMachines(t, "web", "debian", "redhat")
	p, debian, redhat := newPublisher(t, all[0]), all[1], all[2]
	p.publish("owner", "$DIR/former")
	getKey := "echo " + privateIPv4.address(serverHost) + " packages.example >>/etc/hosts\n" +
		"curl -fsS http://packages.example/consul/consul.asc | install -D -m 0644 /dev/stdin "
	debian.run("rm -rf /etc/apt/sources.list* /etc/apt/apt.conf.d/*\n" + getKey + "/etc/apt/keyrings/consul.asc\n" +
		file("/etc/apt/sources.list.d/consul.sources", guideFile(t, repositoryGuide, "consul.sources")))
	redhat.run(rpmDependencies() + getKey + "/etc/pki/rpm-gpg/consul.asc\n" +
		file("/etc/yum.repos.d/consul.repo", guideFile(t, repositoryGuide, "consul.repo")))
	debian.run(aptUpdate + " && apt install -y consul && consul init")
	redhat.run(dnf + "install consul && consul init")

	p.publish("stranger", both)
	debian.refuses(aptUpdate, "NO_PUBKEY")
	redhat.refuses(dnf+"upgrade", "signature verification error")

	p.publish("owner", both)
	p.run(`for file in "$WWW"/consul/{apt/pool/*,rpm/*.rpm}; do printf changed | dd of="$file" bs=1 seek=1000000 conv=notrunc; done`)
	debian.refuses(aptUpdate+" && apt upgrade -y", "Hash Sum mismatch")
	redhat.refuses(dnf+"upgrade", "checksum doesn't match")

	p.publish("owner", both)
	p.run(`cd "$DIR/repository"; for folder in apt/pool rpm; do cat ../*/SHA256SUMS | env -C $folder sha256sum --check --ignore-missing; done`)
	debian.run("apt-mark hold consul && " + aptUpdate + " && apt upgrade -y && apt-mark unhold consul") // upgrade fails if this has upgraded
	debian.upgrade("apt upgrade -y")
	redhat.run("echo excludepkgs=consul >>/etc/yum.repos.d/consul.repo && " + dnf + "upgrade")
	redhat.upgrade(dnf + "--setopt=consul.excludepkgs= upgrade consul")

	// A damaged or incomplete release is not signed, and the last repository stays.
	p.run(`printf x | tee -a "$DIR"/present/*.deb
		make -s repository BUILD="$DIR" REPOSITORY_KEY=owner RELEASES="$DIR/present" 2>&1 | grep 'is damaged'
		echo '00  consul_1_arm64.deb' >>"$DIR/former/SHA256SUMS"
		make -s repository BUILD="$DIR" REPOSITORY_KEY=owner RELEASES="$DIR/former" 2>&1 | grep 'lacks consul_1_arm64.deb'
		[ -s "$DIR/repository/apt/dists/stable/InRelease" ]`)
}

// TestRPM runs each script of the RPM. rpm only warns of a script that fails, so the test checks their effects.
func TestRPM(t *testing.T) {
	all := emptyMachines(t, "new", "upgraded")
	all[0].router.run(unbound("interface: "+privateIPv4.address(routerHost), "local-zone: . static") + "systemctl start upstream")
	all[0].run(`rpm -i --nodeps /srv/consul.rpm | grep 'consul is installed'
		[ "$(stat -c %U:%a /var/lib/consul) $(stat -c %G /etc/consul.d/agent.hcl)" = 'consul:700 consul' ]
		[ "$(systemctl is-active consul)" = inactive ]
		chown consul /etc/consul.d; chmod 2770 /etc/consul.d
		rpm --reinstall --nodeps /srv/consul.rpm
		[ "$(stat -c %U:%G:%a /etc/consul.d)" = consul:consul:2770 ]
		chown root /etc/consul.d; chmod 00750 /etc/consul.d
		consul init -resolver`)
	all[1].run("rpm -i --nodeps /srv/consul-former.rpm && consul init -resolver")
	all[1].upgrade("rpm -U --nodeps /srv/consul.rpm")
	all[1].reboot()
	for _, m := range all {
		m.insist("getent hosts consul.service.consul && consul doctor")
		m.run(`rpm -e consul | grep 'its data are still in'
			[ "$(systemctl is-active consul)" = inactive ]
			[ ! -e /usr/bin/consul -a ! -L /etc/systemd/system/multi-user.target.wants/consul.service ]
			[ -s /var/lib/consul/node-id -a -s /var/lib/consul-identity/identity.json ]
			[ "$(cat /etc/resolv.conf)" = 'nameserver ` + privateIPv4.address(routerHost) + `' ]`)
	}
}
