//go:build interop

package resolver

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// TestValidatingClient puts a validating unbound in front of the agent. The public zone is signed, and delegates the private ones
// without DS records.
func TestValidatingClient(t *testing.T) {
	const public, private, validator = "127.1.4.1", "127.1.4.2", "127.1.4.3"
	const head = "$TTL 60\n@ SOA ns h 1 60 60 600 60\n@ NS ns\nns A 127.1.4.9\n"
	dir := t.TempDir()
	key := lab.Program{Path: "dnssec-keygen"}.Insist(t, "-q", "-K", dir, "-a", "ECDSAP256SHA256", "-f", "KSK", "pub.example")
	signed := filepath.Join(dir, "signed")
	lab.Program{Path: "dnssec-signzone"}.Insist(t, "-q", "-S", "-z", "-K", dir, "-d", dir, "-o", "pub.example", "-f", signed, lab.File(t, "zone",
		head+"www A 192.0.2.1\nwww A 192.0.2.2\ncorp NS ns\nad NS ns\ndb CNAME db.corp\n*.any CNAME dc.ad\n"))
	named(t, public, "", fmt.Sprintf(`zone "pub.example" { type primary; file %q; };`, signed)+
		fmt.Sprintf(`zone "corp.pub.example" { type primary; file %q; }; zone "ad.pub.example" { type primary; file %[1]q; };`,
			lab.File(t, "zone", head+"* A 192.0.2.66\n")))
	named(t, private, "recursion no;", fmt.Sprintf(`zone "ad.pub.example" { type primary; file %q; };`,
		lab.File(t, "zone", head+"dc A 10.0.0.10\nout CNAME www.pub.example.\n")))
	server, client := serverAndClient(t, "-recursor="+public)
	lab.Consul(t, server, "dns", "zone", "import", "-yes", "corp.pub.example",
		lab.File(t, "zone", "$TTL 60\ndb A 10.0.0.8\nout CNAME www.pub.example.\ngone CNAME gone.pub.example.\n"))
	lab.Consul(t, server, "dns", "zone", "create", "-forward="+private, "ad.pub.example")
	lab.Consul(t, server, "services", "register", "-name=saas", "-address=www.pub.example")
	awaitAnswer(t, public+":53", "www.pub.example", dns.TypeA)
	awaitAnswer(t, client.Addr+":8600", "saas.service.consul", dns.TypeA)
	awaitAnswer(t, client.Addr+":8600", "ns.ad.pub.example", dns.TypeA)
	unbound(t, fmt.Sprintf("interface: %s\ntrust-anchor-file: %q\ncache-max-ttl: 1\nforward-zone:\nname: \".\"\nforward-addr: %s@8600",
		validator, filepath.Join(dir, key+".key"), client.Addr))
	awaitAnswer(t, validator+":53", "ns.pub.example", dns.TypeA)
	for range 2 {
		for name, want := range map[string]string{
			"www.pub.example": "NOERROR secure 192.0.2.1", "none.pub.example": "NXDOMAIN secure",
			"db.corp.pub.example": "NOERROR 10.0.0.8", "dc.ad.pub.example": "NOERROR 10.0.0.10",
			"db.pub.example": "NOERROR 10.0.0.8", "x.any.pub.example": "NOERROR 10.0.0.10",
			"out.corp.pub.example": "NOERROR 192.0.2.1", "out.ad.pub.example": "NOERROR 192.0.2.1", "saas.service.consul": "NOERROR 192.0.2.1",
			"gone.corp.pub.example": "NXDOMAIN",
		} {
			m := new(dns.Msg).SetQuestion(name+".", dns.TypeA).SetEdns0(4096, true)
			r, err := exchange(t.Context(), validator+":53", m)
			lab.Must(t, err)
			got := dns.RcodeToString[r.Rcode]
			if r.AuthenticatedData {
				got += " secure"
			}
			for _, rr := range r.Answer {
				if a, ok := rr.(*dns.A); ok && !strings.HasSuffix(a.A.String(), ".2") {
					got += " " + a.A.String()
				}
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
}

// TestDoctorOnDNSSEC has a signed root of its own, with DS records for two zones that the cluster takes over.
func TestDoctorOnDNSSEC(t *testing.T) {
	const root, validating, plain, bind, behind = "127.1.5.1", "127.1.5.2", "127.1.5.3", "127.1.5.4", "127.1.5.5"
	const head = "$TTL 60\n@ SOA ns. h. 1 60 60 600 60\n@ NS ns.\nwww A 192.0.2.1\n"
	dir := t.TempDir()
	var zones, anchor string
	sign := func(zone, records string) string {
		key := lab.Program{Path: "dnssec-keygen"}.Insist(t, "-q", "-K", dir, "-a", "ECDSAP256SHA256", "-f", "KSK", zone)
		file := filepath.Join(dir, zone+"signed")
		lab.Program{Path: "dnssec-signzone"}.Insist(t, "-q", "-S", "-z", "-g", "-K", dir, "-d", dir, "-o", zone, "-f", file,
			lab.File(t, "zone", head+records))
		zones += fmt.Sprintf(`zone %q { type primary; file %q; };`, zone, file)
		anchor = fmt.Sprintf("trust-anchor-file: %q", filepath.Join(dir, key+".key"))
		return file
	}
	imported := sign("imported.", "")
	sign("copied.", "")
	sign(".", "ns A "+root+"\nimported NS ns.\ncopied NS ns.\nunsigned NS ns.\n")
	named(t, root, "recursion no; allow-transfer { any; };", zones)
	awaitAnswer(t, root+":53", "www", dns.TypeA)
	forward := func(addr, options, to string) {
		unbound(t, fmt.Sprintf("interface: %s\n%s\nforward-zone:\nname: \".\"\nforward-addr: %s", addr, options, to))
		awaitAnswer(t, addr+":53", "www", dns.TypeA)
	}
	forward(validating, anchor+"\nlocal-zone: \"ns.\" always_nxdomain", root)
	forward(plain, "", root)
	named(t, bind, "forward only; forwarders { "+plain+"; };",
		fmt.Sprintf(`zone "." { type hint; file %q; };`, lab.File(t, "hints", ". 60 NS ns.\nns. 60 A "+root+"\n")))
	awaitAnswer(t, bind+":53", "www", dns.TypeA)
	_, client := serverAndClient(t, "-recursor="+validating, "-recursor="+plain, "-recursor="+bind)
	says := func(args string, wants ...string) string {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), strings.Fields(args)...)
		cmd.Env = append(cmd.Environ(), "CONSUL_HTTP_ADDR="+client.Addr+":8500")
		out, err := cmd.CombinedOutput()
		for _, want := range wants {
			if !strings.Contains(string(out), want) {
				t.Errorf("consul %s gave %v and\n%s\nwant %q", args, err, out, want)
			}
		}
		return string(out)
	}
	says("dns zone import -yes imported "+imported, "will get SERVFAIL")
	says("dns zone create -primary="+root+" copied", "will get SERVFAIL")
	says("dns zone import -yes unsigned "+lab.File(t, "zone", head), "now has")
	awaitAnswer(t, client.Addr+":8600", "www.unsigned", dns.TypeA)
	out := says("doctor", "zone imported has a DS", "zone copied has a DS",
		fmt.Sprintf("is on at %s:53, and off at %s:53, %s:53; a forged", validating, plain, bind))
	if strings.Contains(out, "zone unsigned has a DS") {
		t.Errorf("doctor warns of a zone without a DS record:\n%s", out)
	}
	forward(behind, anchor, client.Addr+"@8600")
	for _, c := range []struct{ at, name, want string }{
		{behind + ":53", "www.imported", "SERVFAIL"}, {behind + ":53", "www.copied", "SERVFAIL"}, {behind + ":53", "www.unsigned", "NOERROR"},
		{client.Addr + ":8600", "ns", "NXDOMAIN"}, // the first recursor blocks it
	} {
		if r, err := ask(t.Context(), c.at, c.name, dns.TypeA); err != nil || dns.RcodeToString[r.Rcode] != c.want {
			t.Errorf("%s at %s: got %v, %v; want %s", c.name, c.at, r, err, c.want)
		}
	}
}
