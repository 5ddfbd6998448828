//go:build interop

package updates

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// source is a BIND or a Knot that signs its zone, takes updates, and notifies an agent.
type source struct {
	program string
	args    []string
	conf    string // DIR, ADDR, AGENT, ZONE and SECRET are replaced
	keyFile string
}

func sources() []source {
	return []source{
		{"named", []string{"-g", "-n", "1", "-c"}, `key xfer { algorithm hmac-sha256; secret "SECRET"; };
			options { directory "DIR"; pid-file none; session-keyfile none; listen-on port 5300 { ADDR; }; listen-on-v6 { none; };
				recursion no; dnssec-validation no; notify-source ADDR; notify-delay 0; }; controls { };
			zone "ZONE" { type primary; file "zone"; dnssec-policy default; allow-update { key xfer; }; allow-transfer { key xfer; };
				notify explicit; also-notify { AGENT; }; };`,
			"key \"xfer\" {\n\talgorithm hmac-sha256;\n\tsecret \"SECRET\";\n};\n"},
		{"knotd", []string{"-c"}, "server:\n  rundir: DIR\n  listen: ADDR@5300\ndatabase:\n  storage: DIR\n" +
			"key:\n  - id: knot\n    algorithm: hmac-sha256\n    secret: SECRET\nremote:\n  - id: agent\n    address: AGENT\n    key: knot\n" +
			"acl:\n  - id: all\n    key: knot\n    action: [transfer, update]\n" +
			"zone:\n  - domain: ZONE\n    file: DIR/zone\n    acl: all\n    notify: agent\n    dnssec-signing: on\n" +
			"    journal-max-depth: 2000\n", // by default Knot sends the whole zone to a copy that is more than 20 changes behind
			"# hmac-sha256:knot:SECRET\nkey:\n  - id: knot\n    algorithm: hmac-sha256\n    secret: SECRET\n"},
	}
}

// TestSources lets BIND and Knot take random updates, and restarts them and the leader. A client agent in the other datacenter
// must then answer as they do. BIND's NOTIFY counts by its address, and Knot's by its key.
func TestSources(t *testing.T) {
	harness.Need(t, "named", "knotd")
	for _, s := range sources() {
		t.Run(s.program, s.run)
	}
}

func (s source) run(t *testing.T) {
	const names = 60
	sites := startSites(t, 2)
	updates, far := harness.Size(100, 1000), &sites[1].client
	dir, addr := t.TempDir(), harness.Loopback(t)
	if s.program == "named" { // it listens only on the addresses of interfaces
		lab.Program{Path: "ip"}.Insist(t, "addr", "replace", addr+"/32", "dev", "lo")
	}
	k := &dnszone.TSIGKey{
		Name: map[string]string{"named": "xfer", "knotd": "knot"}[s.program], Zone: s.program + ".example",
		Secret: "c2VjcmV0IHNlY3JldCBzZWNyZXQ=",
	}
	fill := strings.NewReplacer("DIR", dir, "ADDR", addr, "AGENT", far.Addr, "ZONE", k.Zone, "SECRET", k.Secret).Replace
	text := "$TTL 60\n@ SOA ns h 1 3600 600 86400 10\n@ NS ns\nns A 10.0.0.1\n"
	for i := range 1000 { // several messages, and no transfer is held
		text += fmt.Sprintf("fixed%d A 10.0.%d.%d\n", i, i>>8, i&255)
	}
	lab.Must(t, os.WriteFile(filepath.Join(dir, "zone"), []byte(text), 0o600))
	at, conf := addr+":5300", lab.File(t, "conf", fill(s.conf))
	start := func() *harness.Process {
		process := lab.Program{Path: s.program}.Serve(t, append(s.args, conf)...)
		harness.Eventually(t, "a transfer", func(context.Context) error {
			_, err := transferred(k, at)
			return err
		})
		return process
	}
	process := start()
	out := lab.Consul(t, far, "dns", "zone", "create", "-primary="+at, "-key-file="+lab.File(t, "key", fill(s.keyFile)), k.Zone)
	if !strings.Contains(out, "It has 1001 records") {
		t.Errorf("the command says %q", out)
	}

	r := rand.New(rand.NewPCG(4, 6))
	for i := range updates {
		if code := send(t, k, at, randomChanges(r, k.Zone, names)); code != "NOERROR" {
			t.Fatalf("update %d: %s", i, code)
		}
		switch step := updates / 10; {
		case i%step != step-2:
		case i/step == 4:
			sites[0].server.Kill(t)
			sites[0].server.Start(t, append(siteFlags(0), "-server", "-bootstrap", "-node=server")...)
		case i/step%2 == 0:
			process.Stop(t, syscall.SIGKILL)
			process = start()
		case i/step%4 == 1:
			process.Stop(t, syscall.SIGTERM)
			process = start()
		default:
			harness.Eventually(t, "the same zone", func(context.Context) error { return sameZone(k, at, far, names) })
		}
	}
	harness.Eventually(t, "the same zone", func(context.Context) error { return sameZone(k, at, far, names) })

	var z dnszone.Description
	lab.Must(t, json.Unmarshal([]byte(lab.Consul(t, far, "dns", "zone", "status", "-format=json", k.Zone)), &z))
	if z.Copy.State(time.Now()) != dnszone.CopyOK || !z.Copy.Signed || z.Copy.LeftOut > 0 {
		t.Errorf("the status is %+v", z.Copy)
	}
	metrics, err := sites[0].server.Call(t.Context(), http.MethodGet, "/v1/agent/metrics?format=prometheus", "")
	checks := regexp.MustCompile(`(?m)^consul_dns_secondary_checks.*`).FindAllString(metrics, -1)
	if t.Log(checks); err != nil || !strings.Contains(fmt.Sprint(checks), "incremental") {
		t.Errorf("no transfer was incremental: %v", err)
	}
}

func randomChanges(r *rand.Rand, apex string, names int) (lines []string) {
	for range 1 + r.IntN(4) {
		name, n := fmt.Sprintf("n%d.%s.", r.IntN(names), apex), r.IntN(4)
		data := []string{
			fmt.Sprint("A 10.9.0.", n), fmt.Sprint("AAAA fd00::", n), fmt.Sprintf(`TXT "text %d"`, n), fmt.Sprintf("CNAME host%d.example.net.", n),
			fmt.Sprintf("SRV 0 %d 389 ns.%s.", n, apex), fmt.Sprintf("MX %d ns.%s.", n, apex),
		}[r.IntN(6)]
		add := fmt.Sprintf("add %s %d %s", name, 60<<r.IntN(2), data)
		lines = append(lines, []string{add, add, add, "delete " + name + " " + strings.Fields(data)[0], "delete " + name + " ANY"}[r.IntN(5)])
	}
	return lines
}

// sameZone returns an error unless an agent has the serial of a source, and its records for each name and type.
func sameZone(k *dnszone.TSIGKey, at string, a *harness.Agent, names int) error {
	records := func(at, name string, qtype uint16) (lines []string, err error) {
		r, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name, qtype).SetEdns0(4096, false), at)
		if err != nil {
			return nil, err
		}
		for _, rr := range r.Answer {
			lines = append(lines, rr.String())
		}
		slices.Sort(lines)
		return append(lines, dns.RcodeToString[r.Rcode]), nil
	}
	questions := []dns.Question{{Name: k.Zone + ".", Qtype: dns.TypeSOA}, {Name: k.Zone + ".", Qtype: dns.TypeNS}}
	for i := range names {
		for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA, dns.TypeTXT, dns.TypeCNAME, dns.TypeSRV, dns.TypeMX} {
			questions = append(questions, dns.Question{Name: fmt.Sprintf("n%d.%s.", i, k.Zone), Qtype: qtype})
		}
	}
	for i := range 1000 {
		questions = append(questions, dns.Question{Name: fmt.Sprintf("fixed%d.%s.", i, k.Zone), Qtype: dns.TypeA})
	}
	for _, q := range questions {
		want, errSource := records(at, q.Name, q.Qtype)
		got, err := records(a.Addr+":53", q.Name, q.Qtype)
		if errSource != nil || err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("%v: the agent has %q (%v), and the source %q (%v)", q, got, err, want, errSource)
		}
	}
	return nil
}
