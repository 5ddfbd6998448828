//go:build interop

package resolver

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

const (
	controllerAddr = "10.46.0.10"
	password       = "Test-pass-4711"
)

// within returns a program that runs its arguments in a mount namespace, after some commands.
func within(commands string, env ...string) func(args ...string) (lab.Program, []string) {
	return func(args ...string) (lab.Program, []string) {
		return lab.Program{Path: "unshare", Env: env}, append([]string{"-m", "sh", "-ec", commands + `; exec "$@"`, "-"}, args...)
	}
}

// samba runs a domain controller for ad.corp.example.
func samba(t *testing.T) {
	harness.Need(t, "samba")
	ip := lab.Program{Path: "ip"}
	ip.Insist(t, "address", "replace", controllerAddr+"/32", "dev", "lo")
	dir, err := os.MkdirTemp("", "ad") // the paths of its sockets must be short
	lab.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // its children may still be writing
	lab.Must(t, os.Chmod(dir, 0o755))
	args := []string{
		"domain", "provision", "--realm=AD.CORP.EXAMPLE", "--domain=AD", "--server-role=dc", "--adminpass=" + password, "--host-name=dc1",
		"--host-ip=" + controllerAddr, "--targetdir=" + dir, "--configfile=" + lab.File(t, "smb.conf", ""),
	}
	for _, option := range []string{
		"interfaces = " + controllerAddr + "/32", "bind interfaces only = yes", "dns forwarder =", "server services = dns kdc ldap cldap",
		"vfs objects = dfs_samba4 acl_xattr xattr_tdb", "pid directory = " + dir, "ncalrpc dir = " + dir + "/rpc", "log file = " + dir + "/log",
	} {
		args = append(args, "--option="+option)
	}
	_, err = lab.Program{Path: "samba-tool"}.Try(t.Context(), args...)
	lab.Must(t, err)
	lab.Program{Path: "samba"}.Serve(t, "-i", "-M", "single", "-s", filepath.Join(dir, "etc", "smb.conf"))
	awaitAnswer(t, controllerAddr+":53", "dc1.ad.corp.example", dns.TypeA)
}

// overTLS runs unbound with one outside name, only over TLS. It returns the file of its certificate.
func overTLS(t *testing.T, addr string) (certificate string) {
	dir := t.TempDir()
	certificate, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	lab.Program{Path: "openssl"}.Insist(t, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
		"-subj", "/CN=resolver", "-addext", "subjectAltName=DNS:resolver.corp.example", "-keyout", key, "-out", certificate)
	unbound(t, fmt.Sprintf("interface: %s@853\ndo-udp: no\ntls-service-key: %q\ntls-service-pem: %q\n"+
		"local-zone: \".\" static\nlocal-data: \"www.outside.example. 1 A 192.0.2.80\"", addr, key, certificate))
	return certificate
}

func unbound(t *testing.T, conf string) {
	harness.Need(t, "unbound")
	const head = "server:\nusername: \"\"\nchroot: \"\"\npidfile: \"\"\nuse-syslog: no\ndo-ip6: no\ndo-not-query-localhost: no\nval-log-level: 2\n"
	lab.Program{Path: "unbound"}.Serve(t, "-d", "-c", lab.File(t, "unbound.conf", head+conf+"\n"))
}

// TestOnlyResolver has glibc and Kerberos find everything through a client agent, also after a restart without servers.
func TestOnlyResolver(t *testing.T) {
	const tlsAddr = "127.1.1.1"
	samba(t)
	flags := []string{
		"-dns-port=53", "-recursor=tls://" + tlsAddr + "#resolver.corp.example",
		fmt.Sprintf("-hcl=dns_config { recursor_ca_file = %q }", overTLS(t, tlsAddr)),
	}
	server, client := serverAndClient(t, flags...)
	lab.Consul(t, server, "services", "register", "-name=web", "-address=10.0.9.9")
	lab.Consul(t, server, "dns", "zone", "create", "corp.example")
	lab.Consul(t, server, "dns", "record", "set", "printer.corp.example", "A", "10.0.0.40")
	lab.Consul(t, server, "dns", "zone", "create", "-forward="+controllerAddr, "ad.corp.example")

	// Kerberos knows only the realm, so it must find the domain controller by the SRV records that glibc gets.
	kerberos := lab.File(t, "krb5.conf", "[libdefaults]\ndefault_realm = AD.CORP.EXAMPLE\ndns_lookup_kdc = true\nrdns = false\n")
	machine := within("mount --bind "+lab.File(t, "resolv.conf", "nameserver "+client.Addr+"\n")+" /etc/resolv.conf",
		"KRB5_CONFIG="+kerberos, "KRB5CCNAME="+filepath.Join(t.TempDir(), "tickets"))
	want := func(text string, command ...string) {
		t.Helper()
		harness.Eventually(t, strings.Join(command, " "), func(ctx context.Context) error {
			p, args := machine(command...)
			out, err := p.Try(ctx, args...)
			if err == nil && !strings.Contains(out, text) {
				err = fmt.Errorf("got %q, want %q", out, text)
			}
			return err
		})
	}
	findAll := func(host string) {
		t.Helper()
		want("10.0.9.9", "getent", "ahostsv4", "web.service.consul")
		want("10.0.0.40", "getent", "ahostsv4", "printer.corp.example")
		want("192.0.2.80", "getent", "ahostsv4", "www.outside.example")
		want("krbtgt/AD.CORP.EXAMPLE", "sh", "-ec", "kdestroy; echo "+password+" | kinit Administrator; klist")
		// An update with GSS-TSIG finds the domain controller by an SOA query. nsupdate complains of the signature of Samba's reply.
		update := lab.File(t, "update", "update add "+host+" 60 A 10.46.0.77\nsend\n")
		want("10.46.0.77", "sh", "-c", "nsupdate -g "+update+"; getent ahostsv4 "+host)
	}
	findAll("first.ad.corp.example")

	server.Kill(t)
	client.Stop(t, syscall.SIGTERM)
	client.Start(t, append([]string{"-node=client", "-data-dir=data", "-retry-join=" + server.Addr}, flags...)...)
	findAll("second.ad.corp.example")
}

// TestSignedUpdateIsPassedOn sends an update with TSIG to the agent, for a zone that is forwarded to BIND.
func TestSignedUpdateIsPassedOn(t *testing.T) {
	const addr, key = "127.1.2.1", `key "k" { algorithm hmac-sha256; secret "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"; };`
	file := lab.File(t, "zone", "$TTL 60\n@ SOA ns h 1 60 60 600 0\n@ NS ns\nns A "+addr+"\n")
	named(t, addr, "recursion no;", fmt.Sprintf(`%s zone "dyn.example" { type primary; file %q; allow-update { key k; 127/8; }; };`, key, file))
	server, client := serverAndClient(t)
	lab.Consul(t, server, "dns", "zone", "create", "-forward="+addr, "dyn.example")
	awaitAnswer(t, client.Addr+":8600", "ns.dyn.example", dns.TypeA)
	update := func(host string) string {
		return lab.File(t, "update", fmt.Sprintf("server %s 8600\nupdate add %s.dyn.example 60 A 10.0.0.1\nsend\n", client.Addr, host))
	}
	for host, flag := range map[string]string{"udp": "-t5", "tcp": "-v"} {
		_, err := lab.Program{Path: "nsupdate"}.Try(t.Context(), flag, "-k", lab.File(t, "key", key), update(host))
		lab.Must(t, err)
		awaitAnswer(t, client.Addr+":8600", host+".dyn.example", dns.TypeA)
	}
	if _, err := (lab.Program{Path: "nsupdate"}).Try(t.Context(), update("unsigned")); err == nil || !strings.Contains(err.Error(), "REFUSED") {
		t.Errorf("BIND trusts the agent's address, so an update without a signature must not reach it: %v", err)
	}
}

// TestResolved gives systemd-resolved the manual's file, on a machine whose resolved.conf names a server already.
func TestResolved(t *testing.T) {
	const siteAddr, stub = "127.1.3.1", "127.0.0.53:53"
	unbound(t, "interface: "+siteAddr+"\nlocal-zone: \".\" static\nlocal-data: \"www.outside.example. 1 A 192.0.2.80\"")
	// systemd-resolved asks nobody while the machine has only loopback.
	lab.Program{Path: "sh"}.Insist(t, "-ec", "ip link add lan type veth peer name peer; ip address add 10.47.0.1/24 dev lan; "+
		"ip link set peer up; ip link set lan up")
	server, client := serverAndClient(t, "-recursor="+siteAddr)
	lab.Consul(t, server, "services", "register", "-name=web", "-address=10.0.9.9")
	page, err := os.ReadFile("../../../docs/guides/forwarding-by-hand.md")
	lab.Must(t, err)
	_, file, _ := strings.Cut(string(page), "file=/etc/systemd/resolved.conf.d/consul.conf\n")
	file, _, _ = strings.Cut(file, "```")
	files := lab.File(t, "consul.conf", strings.ReplaceAll(file, "127.0.0.1", client.Addr)) + " /etc/systemd/resolved.conf.d"
	passwd := lab.File(t, "passwd", "root:x:0:0::/:/bin/sh\nsystemd-resolve:x:990:990::/:/bin/false\n")
	p, args := within("mount -t tmpfs none /run; mount -t tmpfs none /etc/systemd; mkdir -p /run/systemd /etc/systemd/resolved.conf.d; " +
		"install -m 644 " + files + "; printf '[Resolve]\\nDNS=" + siteAddr + "\\nLLMNR=no\\nMulticastDNS=no\\n' >/etc/systemd/resolved.conf; " +
		"mount --bind " + passwd + " /etc/passwd")(os.Getenv("RESOLVED"))
	p.Env = []string{"SYSTEMD_LOG_TARGET=console"}
	p.Serve(t, args...)
	awaitAnswer(t, stub, "www.outside.example", dns.TypeA)
	awaitAnswer(t, stub, "web.service.consul", dns.TypeA)
}
