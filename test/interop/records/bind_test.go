//go:build interop

package records

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
	"consul.internal/test/zones"
)

// zoneFile returns a random zone in the format of BIND.
func zoneFile(t *testing.T, r *rand.Rand, apex string) string {
	z := zones.New(t, apex, dnszone.Settings{}, "set "+apex+" NS ns.example.net.")
	z = zones.RandomEdit(t, r, z, 5+r.IntN(150))
	var text strings.Builder
	for _, s := range z.Sorted() {
		for _, rr := range z.RRs(s, s.Name) {
			fmt.Fprintln(&text, rr)
		}
	}
	return text.String()
}

// essence returns what two servers must agree on: the code, the answers, and the SOA record or the referral of a reply without them.
func essence(r *dns.Msg) string {
	var lines []string
	for _, rr := range slices.Concat(r.Answer, r.Ns) {
		if soa, ok := rr.(*dns.SOA); ok {
			soa.Serial = 0
		}
		lines = append(lines, strings.ToLower(rr.String()))
	}
	if r.Rcode == dns.RcodeServerFailure { // a loop; BIND adds the records up to it
		return "SERVFAIL"
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s aa=%t\n%s", dns.RcodeToString[r.Rcode], r.Authoritative, strings.Join(lines, "\n"))
}

// TestSameAsBIND loads random zones into BIND and into a server, and asks both the same random questions. It asks the product at a
// client agent, and twice, so that the fast path answers too.
func TestSameAsBIND(t *testing.T) {
	const count, queries, bind = 100, 100_000, "127.0.0.1:5300"
	harness.Need(t, "named")
	server, client := new(harness.Agent), new(harness.Agent)
	server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data")
	server.AwaitLeader(t)
	client.Start(t, "-node=client", "-data-dir=data", "-retry-join="+server.Addr)
	client.AwaitLeader(t)
	r := rand.New(rand.NewPCG(1, 2))
	conf := fmt.Sprintf(`options { directory %q; pid-file none; session-keyfile none; listen-on port 5300 { 127.0.0.1; };
		listen-on-v6 { none; }; recursion no; notify no; dnssec-validation no; minimal-responses yes; check-names primary ignore;
		check-integrity no; }; controls { };`, t.TempDir())
	apex := func(i int) string { return fmt.Sprintf("z%d.example.", i) }
	for i := range count {
		file := lab.File(t, "zone", zoneFile(t, r, apex(i)))
		conf += fmt.Sprintf("zone %q { type primary; file %q; };\n", apex(i), file)
		lab.Consul(t, server, "dns", "zone", "import", "-yes", apex(i), file)
	}
	lab.Program{Path: "named"}.Serve(t, "-g", "-n", "1", "-c", lab.File(t, "named.conf", conf))
	ask := func(ctx context.Context, at, name string, qtype uint16) (*dns.Msg, error) {
		m := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(4096, false)
		m.RecursionDesired = false // the agent would follow a delegation
		reply, _, err := new(dns.Client).ExchangeContext(ctx, m, at)
		return reply, err
	}
	for i := range 2 * count {
		harness.Eventually(t, apex(i/2), func(ctx context.Context) error {
			reply, err := ask(ctx, []string{bind, client.Addr + ":8600"}[i%2], apex(i/2), dns.TypeSOA)
			if err == nil && len(reply.Answer) == 0 {
				err = errors.New(reply.String())
			}
			return err
		})
	}
	types := []uint16{
		dns.TypeA, dns.TypeA, dns.TypeAAAA, dns.TypeTXT, dns.TypeMX, dns.TypeSRV, dns.TypeCNAME, dns.TypeNS, dns.TypeSOA, dns.TypeDS,
		dns.TypeDNAME,
	}
	kinds, differences := map[string]int{}, 0
	for n := 0; n < queries && differences < 10; n++ {
		zone := apex(r.IntN(count))
		name, qtype := []string{"", "", "", "x.", "B."}[r.IntN(5)]+zones.RandomName(r, zone), types[r.IntN(len(types))]
		want, err := ask(t.Context(), bind, name, qtype)
		lab.Must(t, err)
		kinds[kindOf(want)]++
		for range 2 {
			got, err := ask(t.Context(), client.Addr+":8600", name, qtype)
			lab.Must(t, err)
			if essence(got) != essence(want) {
				differences++
				t.Errorf("%s %s:\ngot %s\nBIND has %s", name, dns.Type(qtype), essence(got), essence(want))
				break
			}
		}
	}
	if t.Logf("the answers of BIND: %v", kinds); len(kinds) < 6 {
		t.Error("the zones lack some kinds of answers")
	}
}

func kindOf(r *dns.Msg) string {
	switch {
	case r.Rcode != dns.RcodeSuccess:
		return dns.RcodeToString[r.Rcode]
	case len(r.Answer) == 0 && r.Authoritative:
		return "no data"
	case len(r.Answer) == 0:
		return "referral"
	case r.Answer[0].Header().Rrtype != r.Question[0].Qtype:
		return "through " + dns.Type(r.Answer[0].Header().Rrtype).String()
	}
	return "records"
}
