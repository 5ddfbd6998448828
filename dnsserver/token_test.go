package dnsserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/view"
)

// TestTokenIsNotValid checks that a name which a valid token may not read is NXDOMAIN,
// and that with an invalid token every name is SERVFAIL with the reason.
func TestTokenIsNotValid(t *testing.T) {
	src := webSource(1)
	src.Local.Filtered()
	u := startUpstream(t, "9.9.9.9.in-addr.arpa. 60 IN PTR outside.example.com.")
	s := recursing(t, u, src)
	explained := func(name string) string {
		e, err := NewDirect(s).Explain(t.Context(), name, "A", local)
		if err != nil {
			t.Fatal(err)
		}
		return e.Note
	}
	names := []string{"web.service.consul.", "none.service.consul.", "node-aa.node.consul.", "_web._tcp.service.consul."}
	for _, step := range []struct {
		what    string
		filter  view.Filter
		err     error
		rcodes  []int
		ede     uint16
		explain string
	}{
		{"all may be seen", view.Filter{Rules: "all"}, nil, []int{dns.RcodeSuccess, dns.RcodeNameError, dns.RcodeSuccess, dns.RcodeSuccess}, 0, ""},
		{"the token is deleted", view.Filter{}, fmt.Errorf("%w: its name", view.ErrNoToken), []int{2, 2, 2, 2}, dns.ExtendedErrorCodeProhibited, "its name"},
		{"the rules hide all",
			view.Filter{Rules: "none", Service: func(string) bool { return false }, Node: func(string) bool { return false }}, nil, []int{3, 3, 3, 3}, 0, ""},
		{"nobody can tell", view.Filter{}, view.ErrNoRights, []int{2, 2, 2, 2}, dns.ExtendedErrorCodeNotReady, ""},
	} {
		src.Local.SetFilter(step.filter, step.err)
		for i, name := range names {
			for range 2 { // the fast path may answer the second query
				r := ask(t, s, withEDNS(question(name, dns.TypeSRV), 1232, false), false)
				if name == names[2] {
					r = ask(t, s, withEDNS(question(name, dns.TypeA), 1232, false), false)
				}
				if r.Rcode != step.rcodes[i] || extended(r) != step.ede {
					t.Errorf("%s: %s is %s, Extended DNS Error %d", step.what, name, dns.RcodeToString[r.Rcode], extended(r))
				}
			}
		}
		if got := explained(names[0]); !strings.Contains(got, step.explain) || (got != "" && step.explain == "") {
			t.Errorf("%s: explained by %q", step.what, got)
		}
		if r := ask(t, s, question("9.9.9.9.in-addr.arpa.", dns.TypePTR), false); len(r.Answer) != 1 {
			t.Errorf("%s: the name of an address elsewhere: %v", step.what, r)
		}
	}
}
