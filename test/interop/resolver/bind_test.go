//go:build interop

package resolver

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/test/interop/lab"
)

var seed = flag.Uint64("seed", 1, "seed of the random zones and queries")

// The servers around the two resolvers. Each has all zones, with records of its own, so a query to the wrong one shows.
const publicAddr, firstAddr, secondAddr, bindAddr = "127.1.0.1", "127.1.0.2", "127.1.0.3", "127.1.0.4"

// kind is the type that a zone has in both resolvers.
type kind int

const (
	inherited kind = iota // as the zone above it
	own
	forwarded
	exception // forwarded to the recursors
	delegated // by the own zone above it
)

type worldZone struct {
	name     string
	kind     kind
	server   string // if it is forwarded or delegated
	children []*worldZone
}

// world is a tree of zones whose CNAME records lead to each other.
type world struct {
	r     *rand.Rand
	zones []*worldZone
}

func (w *world) grow(name string, above kind, depth int) *worldZone {
	z := &worldZone{name: name, server: []string{firstAddr, secondAddr}[w.r.IntN(2)]}
	switch kinds := []kind{own, own, forwarded, forwarded, exception, inherited}; {
	case len(w.zones) == 0:
	case above == own:
		z.kind = []kind{own, forwarded, exception, delegated}[w.r.IntN(4)]
	default:
		z.kind = kinds[w.r.IntN(len(kinds))]
	}
	w.zones = append(w.zones, z)
	for i := range depth {
		if z.kind != delegated {
			z.children = append(z.children, w.grow(fmt.Sprintf("z%d.%s", i, name), z.kind, depth-1))
		}
	}
	return z
}

func (w *world) name() string {
	labels := []string{"", "a.", "b.", "c.", "d.", "e.", "a.b.", "x.c.", "y.d."}
	return labels[w.r.IntN(len(labels))] + w.zones[w.r.IntN(len(w.zones))].name
}

// target returns a name for a CNAME record. The product refuses a loop within one of its zones, which have source 0.
func (w *world) target(z *worldZone, source int) string {
	name := w.name()
	if source == 0 && strings.HasSuffix(name, z.name) && !strings.Contains(strings.TrimSuffix(name, z.name), "z") {
		return "e." + z.name
	}
	return name
}

// records returns random records of a zone. Their addresses tell the source.
func (w *world) records(z *worldZone, source int) string {
	text := fmt.Sprintf("$ORIGIN %s\n$TTL 600\n@ SOA ns.test. h.test. 1 600 600 6000 600\n@ A 10.%d.0.1\n", z.name, source)
	if source > 0 && z.kind == delegated {
		text += fmt.Sprintf("@ NS ns\nns A %s\n", z.server)
	} else {
		text += "@ NS ns.test.\n"
	}
	for _, label := range []string{"a", "b", "c", "d", "a.b", "*.c"} {
		switch n := w.r.IntN(20); {
		case n < 8:
			text += fmt.Sprintf("%s CNAME %s\n", label, w.target(z, source))
		case n < 9:
			text += label + " CNAME web.service.consul.\n"
		case n < 10 && label == "d":
			text += fmt.Sprintf("d DNAME %s\n", w.zones[w.r.IntN(len(w.zones))].name)
		case n < 15:
			text += fmt.Sprintf("%s A 10.%d.1.%d\n%[1]s A 10.%[2]d.2.%[3]d\n", label, source, n)
		case n < 18:
			text += fmt.Sprintf("%s TXT \"%d\"\n%[1]s AAAA fd00::%[2]d\n%[1]s MX 1 %[3]s\n", label, source, w.name())
		}
	}
	return text
}

// delegations returns the NS records of the zones of some kinds below an own zone.
func delegations(z *worldZone, kinds ...kind) (text string) {
	for _, child := range z.children {
		if slices.Contains(kinds, child.kind) {
			text += fmt.Sprintf("%s NS ns.%[1]s\nns.%[1]s A %s\n", child.name, child.server)
		}
	}
	return text
}

// essence returns what the two resolvers must agree on: the code and the answers, without TTLs.
func essence(r *dns.Msg) string {
	if r.Rcode == dns.RcodeServerFailure { // a loop; BIND adds the records up to it
		return "SERVFAIL"
	}
	var lines []string
	for _, rr := range r.Answer {
		rr.Header().Ttl = 0
		lines = append(lines, strings.ToLower(rr.String()))
	}
	slices.Sort(lines)
	return dns.RcodeToString[r.Rcode] + "\n" + strings.Join(lines, "\n")
}

// TestSameAsBIND gives random own zones, forwarded zones and delegations to BIND and to the product, and asks both the same random
// questions. It asks the product at a client agent, and twice, so that the cache and the fast path answer too.
func TestSameAsBIND(t *testing.T) {
	const count, queries = 20, 20_000
	server, client := serverAndClient(t, "-recursor="+publicAddr)
	lab.Consul(t, server, "services", "register", "-name=web", "-address=10.0.9.9")
	primary := func(name, text, more string) string {
		return fmt.Sprintf("zone %q { type primary; file %q; %s };\n", name, lab.File(t, "zone", text), more)
	}
	const head = "$TTL 600\n@ SOA ns.test. h.test. 1 600 600 6000 600\n@ NS ns.test.\n"
	others := slices.Repeat([]string{primary("test", head+"ns A 127.1.0.9\n", "") + primary("consul", head, "")}, 3)
	conf := primary("consul", head+"web.service A 10.0.9.9\n", "")
	r := rand.New(rand.NewPCG(*seed, 2))
	worlds := make([]*world, count)
	for i := range worlds {
		w := &world{r: r}
		worlds[i] = w
		w.grow(fmt.Sprintf("w%d.test.", i), inherited, 3)
		for _, z := range w.zones {
			for source := range others {
				others[source] += primary(z.name, w.records(z, source+1), "")
			}
			switch z.kind {
			case own: // BIND forwards below its own zone only where that delegates
				text := w.records(z, 0)
				conf += primary(z.name, text+delegations(z, delegated, forwarded, exception), "forwarders { };")
				lab.Consul(t, server, "dns", "zone", "import", "-yes", z.name, lab.File(t, "zone", text+delegations(z, delegated)))
			case forwarded:
				conf += fmt.Sprintf("zone %q { type forward; forward only; forwarders { %s; }; };\n", z.name, z.server)
				lab.Consul(t, server, "dns", "zone", "create", "-forward="+z.server, z.name)
			case exception:
				conf += fmt.Sprintf("zone %q { type forward; forward only; forwarders { %s; }; };\n", z.name, publicAddr)
				lab.Consul(t, server, "dns", "zone", "create", "-forward=recursors", z.name)
			}
		}
	}
	for source, addr := range []string{publicAddr, firstAddr, secondAddr} {
		named(t, addr, "", others[source])
	}
	named(t, bindAddr, "forward only; forwarders { "+publicAddr+"; }; qname-minimization off;", conf)
	lab.Consul(t, server, "dns", "zone", "create", "last.example")
	awaitAnswer(t, client.Addr+":8600", "last.example", dns.TypeSOA)
	for _, addr := range []string{publicAddr, firstAddr, secondAddr, bindAddr} {
		for _, w := range worlds {
			for _, z := range w.zones {
				awaitAnswer(t, addr+":53", z.name, dns.TypeSOA)
			}
		}
	}

	types := []uint16{dns.TypeA, dns.TypeA, dns.TypeA, dns.TypeAAAA, dns.TypeTXT, dns.TypeMX, dns.TypeCNAME}
	kinds, differences := map[string]int{}, 0
	for n := 0; n < queries && differences < 10; n++ {
		name, qtype := worlds[r.IntN(count)].name(), types[r.IntN(len(types))]
		want, err := ask(t.Context(), bindAddr+":53", name, qtype)
		lab.Must(t, err)
		kinds[kindOf(want)]++
		for range 2 {
			got, err := ask(t.Context(), client.Addr+":8600", name, qtype)
			lab.Must(t, err)
			if got.Rcode == dns.RcodeServerFailure && want.Rcode != got.Rcode && aServerFails(t, want) {
				kinds[listed]++
				break
			}
			if essence(got) != essence(want) {
				differences++
				t.Errorf("%s %s:\ngot %s\nBIND has %s", name, dns.Type(qtype), essence(got), essence(want))
				break
			}
		}
	}
	if t.Logf("the answers of BIND: %v", kinds); len(kinds) < 7 || kinds[listed] > queries/1000 {
		t.Error("the zones lack some kinds of answers, or the listed difference is not rare")
	}
}

// listed is the difference in docs/guides/resolver.md: BIND remembers a CNAME record from a query of another type, and does not ask again.
const listed = "a server fails where BIND remembers a CNAME"

// aServerFails reports whether one of the other servers answers SERVFAIL for an alias in a reply, because its own records form a loop.
func aServerFails(t *testing.T, r *dns.Msg) bool {
	for _, rr := range r.Answer {
		for _, addr := range []string{publicAddr, firstAddr, secondAddr} {
			direct, err := ask(t.Context(), addr+":53", rr.Header().Name, r.Question[0].Qtype)
			lab.Must(t, err)
			if rr.Header().Rrtype == dns.TypeCNAME && direct.Rcode == dns.RcodeServerFailure {
				return true
			}
		}
	}
	return false
}

func kindOf(r *dns.Msg) string {
	aliases := 0
	for _, rr := range r.Answer {
		if rr.Header().Rrtype == dns.TypeCNAME {
			aliases++
		}
	}
	return fmt.Sprintf("%s after %s", dns.RcodeToString[r.Rcode], []string{"no CNAME", "one CNAME", "a chain"}[min(aliases, 2)])
}
