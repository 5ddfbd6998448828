//go:build interop

package updates

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// site is a datacenter with one server and one client agent. Both answer DNS on port 53.
type site struct{ server, client harness.Agent }

// siteFlags returns the flags of all agents of the site with an index.
func siteFlags(i int) []string {
	return []string{fmt.Sprint("-datacenter=dc", i+1), "-data-dir=data", "-dns-port=53", `-hcl=primary_datacenter = "dc1"`}
}

// startSites starts the datacenters dc1, dc2 and so on. The first is the primary.
func startSites(t *testing.T, n int) []site {
	sites := make([]site, n)
	for i := range sites {
		s := &sites[i]
		flags := siteFlags(i)
		s.server.Addr = harness.Loopback(t)
		s.server.Start(t, append(flags, "-server", "-bootstrap", "-node=server", "-retry-join-wan="+sites[0].server.Addr)...)
		s.server.AwaitLeader(t)
		s.client.Start(t, append(flags, "-node=client", "-retry-join="+s.server.Addr)...)
		s.client.AwaitLeader(t)
	}
	return sites
}

func newKey(t *testing.T, a *harness.Agent, args ...string) (k dnszone.TSIGKey) {
	t.Helper()
	lab.Must(t, json.Unmarshal([]byte(lab.Consul(t, a, append([]string{"dns", "key", "create", "-format=json"}, args...)...)), &k))
	return k
}

// has returns an error unless an agent answers with these records.
func has(ctx context.Context, a *harness.Agent, name string, qtype uint16, want ...string) error {
	r, _, err := new(dns.Client).ExchangeContext(ctx, new(dns.Msg).SetQuestion(name+".", qtype), a.Addr+":53")
	if err != nil {
		return err
	}
	var got []string
	for _, rr := range r.Answer {
		got = append(got, dns.Field(rr, 1))
	}
	if !slices.Equal(got, want) || !r.Authoritative {
		return fmt.Errorf("want %q, got %v", want, r)
	}
	return nil
}

func await(t *testing.T, a *harness.Agent, name string, qtype uint16, want ...string) {
	t.Helper()
	harness.Eventually(t, name, func(ctx context.Context) error { return has(ctx, a, name, qtype, want...) })
}

func TestClients(t *testing.T) {
	harness.Need(t, "nsupdate")
	sites := startSites(t, 2)
	near, far := &sites[0].client, &sites[1].client
	for _, zone := range []string{"corp.example", "10.in-addr.arpa"} {
		lab.Consul(t, far, "dns", "zone", "create", zone)
	}
	lab.Consul(t, far, "dns", "zone", "create", "-fall-through", "public.example")
	for _, a := range []*harness.Agent{near, far} {
		await(t, a, "public.example", dns.TypeSOA, "ns.consul.")
	}
	file := lab.File(t, "key", lab.Consul(t, far, "dns", "key", "create", "-zone=corp.example", "file"))
	nsupdate := func(t *testing.T, script string, args ...string) error {
		_, err := lab.Program{Path: "nsupdate"}.Try(t.Context(), append(args, lab.File(t, "script", script+"\nsend\n"))...)
		return err
	}
	refused := func(t *testing.T, err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	t.Run("nsupdate", func(t *testing.T) {
		for i, a := range []*harness.Agent{near, far} {
			name := fmt.Sprintf("h%d.corp.example", i)
			script := fmt.Sprintf("server %s\nprereq nxdomain %s\nupdate add %[2]s 60 A 10.0.0.1", a.Addr, name)
			refused(t, nsupdate(t, script), "REFUSED")
			refused(t, nsupdate(t, script, "-y", "hmac-sha256:file:AAAA"), "BADSIG")
			refused(t, nsupdate(t, script, "-y", "hmac-sha256:other:AAAA"), "BADKEY")
			lab.Must(t, nsupdate(t, script, "-k", file))
			lab.Must(t, has(t.Context(), a, name, dns.TypeA, "10.0.0.1"))
			refused(t, nsupdate(t, script, "-v", "-k", file), "YXDOMAIN")
		}
		script := "server " + far.Addr
		for i := range 1000 {
			script += fmt.Sprintf("\nupdate add many%d.corp.example 60 A 10.0.0.2", i)
		}
		lab.Must(t, nsupdate(t, script, "-k", file))
		await(t, near, "many999.corp.example", dns.TypeA, "10.0.0.2")
	})

	t.Run("nsupdate finds the server", func(t *testing.T) {
		conf := lab.File(t, "resolv.conf", "nameserver "+far.Addr+"\n")
		script := lab.File(t, "script", "update add found.corp.example 60 A 10.0.0.3\nsend\n")
		_, err := lab.Program{Path: "unshare"}.Try(t.Context(), "-m", "sh", "-c",
			`mount --bind "$0" /etc/resolv.conf && nsupdate -k "$1" "$2"`, conf, file, script)
		lab.Must(t, err)
		await(t, near, "found.corp.example", dns.TypeA, "10.0.0.3")
	})

	t.Run("knsupdate", func(t *testing.T) {
		k := newKey(t, far, "-zone=corp.example", "-algorithm=hmac-sha512", "knot")
		script := lab.File(t, "script", "server "+far.Addr+"\nzone corp.example.\nupdate add knot.corp.example. 60 TXT hello\nsend\n")
		_, err := lab.Program{Path: "knsupdate"}.Try(t.Context(), "-y", "hmac-sha512:knot:"+k.Secret, script)
		lab.Must(t, err)
		await(t, near, "knot.corp.example", dns.TypeTXT, "hello")
	})
	t.Run("certbot", func(t *testing.T) { certbot(t, near, far) })
	t.Run("kea", func(t *testing.T) { kea(t, far, near) })

	t.Run("without the primary", func(t *testing.T) {
		sites[0].server.Kill(t)
		refused(t, nsupdate(t, "server "+far.Addr+"\nzone corp.example\nupdate delete h0.corp.example", "-v", "-k", file), "SERVFAIL")
		lab.Must(t, has(t.Context(), far, "h0.corp.example", dns.TypeA, "10.0.0.1"))
	})
}

// certbot gets a certificate for a name in a zone that falls through. It writes at one agent, and pebble asks another.
func certbot(t *testing.T, writes, asks *harness.Agent) {
	k := newKey(t, writes, "-zone=public.example", "-name=_acme-challenge.www.public.example", "-type=TXT", "certbot")
	borrowed := httptest.NewTLSServer(nil) // for its certificate
	borrowed.Close()
	pair := borrowed.TLS.Certificates[0]
	private, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	lab.Must(t, err)
	file := func(kind string, der []byte) string {
		return lab.File(t, "pem", string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	conf := fmt.Sprintf(`{"pebble": {"listenAddress": "127.0.0.1:14000", "certificate": %q, "privateKey": %q}}`,
		file("CERTIFICATE", pair.Certificate[0]), file("PRIVATE KEY", private))
	lab.Program{Path: "pebble", Env: []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}}.
		Serve(t, "-config", lab.File(t, "pebble.json", conf), "-dnsserver", asks.Addr+":53")
	harness.Eventually(t, "pebble", func(context.Context) error {
		c, err := net.Dial("tcp", "127.0.0.1:14000")
		if err != nil {
			return err
		}
		return c.Close()
	})
	dir := t.TempDir()
	credentials := fmt.Sprintf("dns_rfc2136_server = %s\ndns_rfc2136_name = certbot\ndns_rfc2136_secret = %s\n"+
		"dns_rfc2136_algorithm = HMAC-SHA256\n", writes.Addr, k.Secret)
	_, err = lab.Program{Path: "certbot"}.Try(t.Context(), "certonly", "-n", "--agree-tos", "--register-unsafely-without-email",
		"--server=https://127.0.0.1:14000/dir", "--no-verify-ssl", "--config-dir="+dir, "--work-dir="+dir, "--logs-dir="+dir,
		"--dns-rfc2136", "--dns-rfc2136-credentials="+lab.File(t, "ini", credentials), "--dns-rfc2136-propagation-seconds=3",
		"-d", "www.public.example", "-d", "*.www.public.example")
	lab.Must(t, err)
	if found, _ := filepath.Glob(dir + "/live/*/cert.pem"); len(found) != 1 {
		t.Error("certbot has saved no certificate")
	}
	if left := lab.Consul(t, writes, "dns", "zone", "export", "public.example"); strings.Contains(left, "_acme") {
		t.Errorf("the challenge was not deleted:\n%s", left)
	}
}

// kea sends Kea's DDNS server the requests that its DHCP server would send for some leases.
func kea(t *testing.T, writes, asks *harness.Agent) {
	var keys, domains []string
	for _, zone := range []string{"corp.example", "10.in-addr.arpa"} {
		k := newKey(t, writes, "-zone="+zone, "kea."+zone)
		keys = append(keys, fmt.Sprintf(`{"name": %q, "algorithm": "HMAC-SHA256", "secret": %q}`, k.Name, k.Secret))
		domains = append(domains, fmt.Sprintf(`{"ddns-domains": [{"name": "%s.", "key-name": %q, "dns-servers": [{"ip-address": %q}]}]}`,
			zone, k.Name, writes.Addr))
	}
	conf := fmt.Sprintf(`{"DhcpDdns": {"dns-server-timeout": 7000, "tsig-keys": [%s], "forward-ddns": %s, "reverse-ddns": %s}}`,
		strings.Join(keys, ","), domains[0], domains[1])
	dir := t.TempDir()
	lab.Program{Path: "kea-dhcp-ddns", Env: []string{"KEA_PIDFILE_DIR=" + dir, "KEA_LOCKFILE_DIR=" + dir}}.
		Serve(t, "-c", lab.File(t, "kea.conf", conf))
	c, err := net.Dial("udp", "127.0.0.1:53001")
	lab.Must(t, err)
	defer c.Close()
	const add, remove = 0, 1
	request := func(change, client int, name, address string) {
		text := fmt.Sprintf(`{"change-type": %d, "forward-change": true, "reverse-change": true, "fqdn": "%s.corp.example.",
			"ip-address": %q, "dhcid": "000101%064x", "lease-expires-on": %q, "lease-length": 600, "use-conflict-resolution": true}`,
			change, name, address, client, time.Now().Add(time.Hour).UTC().Format("20060102150405"))
		_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)) // the caller checks the effect
	}
	harness.Eventually(t, "the first lease", func(ctx context.Context) error {
		request(add, 1, "laptop", "10.0.0.51")
		return has(ctx, asks, "51.0.0.10.in-addr.arpa", dns.TypePTR, "laptop.corp.example.")
	})
	request(add, 1, "laptop", "10.0.0.52")
	await(t, asks, "laptop.corp.example", dns.TypeA, "10.0.0.52")
	request(add, 2, "laptop", "10.0.0.53") // another client must not get the name
	request(add, 2, "phone", "10.0.0.54")  // Kea handles the requests for one client in turn
	await(t, asks, "54.0.0.10.in-addr.arpa", dns.TypePTR, "phone.corp.example.")
	lab.Must(t, has(t.Context(), asks, "laptop.corp.example", dns.TypeA, "10.0.0.52"))
	request(remove, 1, "laptop", "10.0.0.52")
	await(t, asks, "laptop.corp.example", dns.TypeDHCID)
	await(t, asks, "52.0.0.10.in-addr.arpa", dns.TypePTR)
}
