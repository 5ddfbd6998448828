package acl_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/aclmatrix"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// dnsRow is a line of testdata/matrix/dns.txt.
type dnsRow struct {
	line  int
	name  string
	qtype uint16
	takes aclmatrix.Alternatives
	text  string
	rcode int // response code without the permissions
}

func (m *matrix) readDNS() (rows []*dnsRow) {
	m.t.Helper()
	lines, err := aclmatrix.Read("testdata/matrix/dns.txt", 5)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, l := range lines {
		name, qtype, _ := strings.Cut(l.Cells[0], " ")
		r := &dnsRow{line: l.Number, name: m.fill(name), qtype: dns.StringToType[strings.TrimSpace(qtype)], text: m.fill(l.Cells[2])}
		var known bool
		r.takes, err = aclmatrix.ParseAlternatives(l.Cells[1])
		r.rcode, known = dns.StringToRcode[l.Cells[3]]
		if err != nil || r.qtype == 0 || known != (len(r.takes) > 0) || r.text == "" {
			m.t.Fatalf("line %d: %v", l.Number, err)
		}
		rows = append(rows, r)
	}
	return rows
}

// judge describes what is wrong with an answer, or returns "".
func (r *dnsRow) judge(b *bearer, a *dns.Msg) string {
	holds := slices.ContainsFunc(slices.Concat(a.Answer, a.Extra), func(rr dns.RR) bool { return strings.Contains(rr.String(), r.text) })
	switch {
	case b.suffices(r.takes) && (a.Rcode != dns.RcodeSuccess || !holds):
		return "does not see " + r.text
	case !b.suffices(r.takes) && holds:
		return "sees " + r.text
	case !b.suffices(r.takes) && a.Rcode != r.rcode:
		return "does not get " + dns.RcodeToString[r.rcode]
	}
	return ""
}

// marks are two nodes. Successive rules show DNS only one of them in turn, so that the
// test can see which rules are in effect.
var marks = [2]string{"mark-0", "mark-1"}

// dig sends a query without EDNS, so that the reply has only records of the zone.
func (m *matrix) dig(name string, qtype uint16) *dns.Msg {
	m.t.Helper()
	return harness.Good(m.server.Exchange(new(dns.Msg).SetQuestion(name, qtype)))(m.t)
}

// show gives the DNS token other rules and waits until they are in effect.
func (m *matrix) show(t *testing.T, policy *api.ACLPolicy, rules string, i int) {
	t.Helper()
	seen, hidden := marks[i%2], marks[(i+1)%2]
	policy.Rules = rules + `node "` + seen + `" { policy = "read" }` + "\n" + `node "` + hidden + `" { policy = "deny" }`
	if _, _, err := m.Client.ACL().PolicyUpdate(policy, nil); err != nil {
		t.Fatal(err)
	}
	m.cluster.Eventually(lab.Freshness, "the rules to be in effect for DNS",
		m.server.HasRcode(hidden+".node.consul.", dns.TypeA, dns.RcodeNameError),
		m.server.HasRecords(seen+".node.consul.", dns.TypeA, 1))
}

// TestDNSMatrix queries every form of name with each single permission, with all that a
// name needs, with none, without a token and with a deleted one. Exactly the names that
// the table lists for the permissions must be answered.
func TestDNSMatrix(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		m := newMatrix(t)
		rows := m.readDNS()
		for i, name := range marks {
			ask(m, rpc.CatalogRegister,
				&rpc.RegisterRequest{Target: m.root(),
					Registration: catalog.Registration{Node: &catalog.Node{Name: name, Address: "10.9.0." + string(rune('1'+i))}}})
		}
		token := m.NewToken(t, "of-dns", "")
		policy := &api.ACLPolicy{ID: token.Policies[0].ID, Name: "of-dns"}
		setDNSToken(t, m.server, token.SecretID)
		var ways []aclmatrix.Alternatives
		for _, r := range rows {
			ways = append(ways, r.takes)
		}
		order, grants := aclmatrix.Grants(matrixNames(), ways)
		asked := 0
		look := func(t *testing.T, b *bearer) {
			t.Helper()
			for _, r := range rows {
				asked++
				a := m.dig(r.name, r.qtype)
				if what := r.judge(b, a); what != "" {
					t.Errorf("line %d: %s %s: %v", r.line, b.name, what, a)
				}
			}
		}
		for i, name := range slices.Concat([]string{""}, order) {
			g := grants[name]
			m.show(t, policy, g.Rules, i)
			look(t, &bearer{Grant: g, name: name})
		}

		setDNSToken(t, m.server, lab.RootToken)
		m.cluster.Eventually(lab.Freshness, "the token",
			m.server.HasRecords(marks[0]+".node.consul.", dns.TypeA, 1),
			m.server.HasRecords(marks[1]+".node.consul.", dns.TypeA, 1))
		look(t, &bearer{name: "management", all: true})

		setDNSToken(t, m.server, "")
		m.cluster.Eventually(lab.Freshness, "the token",
			m.server.HasRcode(marks[0]+".node.consul.", dns.TypeA, dns.RcodeNameError),
			m.server.HasRcode(marks[1]+".node.consul.", dns.TypeA, dns.RcodeNameError))
		look(t, &bearer{name: "anonymous"})

		setDNSToken(t, m.server, token.SecretID)
		m.show(t, policy, aclmatrix.Both([]aclmatrix.Right{{Resource: "service", Access: "read", Name: "*"},
			{Resource: "node", Access: "read", Name: "*"}}).Rules, 0)
		if a := m.dig("q.query.consul.", dns.TypeA); len(a.Answer) != 1 {
			t.Fatal(a)
		}
		if _, err := m.Client.ACL().TokenDelete(token.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		m.cluster.Eventually(lab.Freshness, "the end of its answers", m.server.HasRcode("n1.node.consul.", dns.TypeA, dns.RcodeServerFailure))
		for _, r := range rows {
			if len(r.takes) == 0 {
				continue
			}
			// With a deleted token the answer is SERVFAIL, so that operators notice it.
			// Reverse names still have no result, and the records of the zone itself
			// need no permission.
			a, want := m.dig(r.name, r.qtype), dns.RcodeServerFailure
			if r.qtype == dns.TypePTR || r.qtype == dns.TypeNS {
				want = r.rcode
			}
			if a.Rcode != want || len(a.Answer) > 0 {
				t.Errorf("line %d: %v", r.line, a)
			}
		}
		t.Logf("%d queries with %d tokens", asked, len(order)+3)
	})
}

// TestDNSTokenOfAClientIsForgotten checks that a client agent does not reuse the result
// of a prepared query for another DNS token, or after the token was deleted.
func TestDNSTokenOfAClientIsForgotten(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		cluster, server := startDenying(t)
		if err := server.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
			t.Fatal(err)
		}
		if _, _, err := server.Client.PreparedQuery().Create(&api.PreparedQueryDefinition{Name: "q", Service: api.ServiceQuery{Service: "web"}}, nil); err != nil {
			t.Fatal(err)
		}
		reads := server.NewToken(t, "reads", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
		poor := server.NewToken(t, "poor", `node_prefix "" { policy = "read" }`)
		client := cluster.Launch("c", lab.RootToken, "-retry-join="+server.IP, "-hcl", lab.DenyAll)
		given := func(n int) lab.Look { return client.HasRecords("q.query.consul.", dns.TypeSRV, n) }
		cluster.Eventually(lab.Freshness, "the servers", client.HasInstances("web", 1))
		for _, gone := range []bool{false, true} {
			setDNSToken(t, client, reads.SecretID)
			cluster.Eventually(lab.Freshness, "the answer", given(1))
			cluster.Consistently(time.Second, "later queries", given(1))
			if !gone {
				setDNSToken(t, client, poor.SecretID)
				cluster.Now("with another token", given(0))
				continue
			}
			if _, err := server.Client.ACL().TokenDelete(reads.AccessorID, nil); err != nil {
				t.Fatal(err)
			}
			cluster.Eventually(lab.Freshness, "the end of the answer", given(0))
			cluster.Consistently(time.Second, "after the token was deleted", given(0))
		}
	})
}
