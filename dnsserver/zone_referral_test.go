package dnsserver

import (
	"fmt"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

// TestLargeReferrals follows RFC 9471: only the glue of other delegations may be missing without the TC flag.
func TestLargeReferrals(t *testing.T) {
	var lines []string
	delegate := func(name, servers string, n int) {
		for i := range n {
			ns := fmt.Sprintf("ns%d.%s.corp.example", i, servers)
			lines = append(lines, "add "+name+".corp.example NS "+ns, fmt.Sprintf("add %s A 10.0.0.%d", ns, i), "add "+ns+" AAAA fd00::1")
		}
	}
	delegate("nine", "nine", 9)
	delegate("many", "many", 40)
	delegate("mixed", "mixed", 2)
	delegate("mixed", "nine", 9)
	s, _ := ownNames(t, nil, zones.New(t, "corp.example", dnszone.Settings{}, lines...))
	for _, c := range []struct {
		name     string
		tcp, tc  bool
		ns, glue int
	}{
		{"nine", false, true, 9, 0}, {"nine", true, false, 9, 18},
		{"many", false, true, 0, 0}, {"many", true, false, 40, 80},
		{"mixed", false, false, 11, 4}, {"mixed", true, false, 11, 22},
	} {
		m := question("x."+c.name+".corp.example.", dns.TypeA)
		m.RecursionDesired = false
		r := ask(t, s, m, c.tcp)
		if r.Compress = true; r.Truncated != c.tc || len(r.Ns) != c.ns || len(r.Extra) != c.glue || (!c.tcp && r.Len() > 512) {
			t.Errorf("%+v: got TC %t, %d NS records and %d addresses in %d bytes", c, r.Truncated, len(r.Ns), len(r.Extra), r.Len())
		}
	}
}
