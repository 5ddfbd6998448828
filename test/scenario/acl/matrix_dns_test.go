package acl_test

import (
	"slices"
	"strings"
	"testing"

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

// show gives the DNS token other rules and waits until they are in effect.
func (m *matrix) show(t *testing.T, policy *api.ACLPolicy, rules string, i int) {
	t.Helper()
	seen, hidden := marks[i%2], marks[(i+1)%2]
	policy.Rules = rules + `node "` + seen + `" { policy = "read" }` + "\n" + `node "` + hidden + `" { policy = "deny" }`
	if _, _, err := m.Client.ACL().PolicyUpdate(policy, nil); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "the rules to be in effect for DNS", func() bool {
		return m.Dig(t, hidden+".node.consul.", dns.TypeA).Rcode == dns.RcodeNameError && len(m.Dig(t, seen+".node.consul.", dns.TypeA).Answer) == 1
	})
}

func (m *matrix) setDNSToken(t *testing.T, secret string) {
	t.Helper()
	if _, err := m.Client.Raw().Write("/v1/agent/token/dns", map[string]string{"Token": secret}, nil, nil); err != nil {
		t.Fatal(err)
	}
}

// TestDNSMatrix queries every form of name with each single permission, with all that a
// name needs, with none, without a token and with a deleted one. Exactly the names that
// the table lists for the permissions must be answered.
func TestDNSMatrix(t *testing.T) {
	m := newMatrix(t)
	rows := m.readDNS()
	for i, name := range marks {
		ask(m, rpc.CatalogRegister,
			&rpc.RegisterRequest{Target: m.root(),
				Registration: catalog.Registration{Node: &catalog.Node{Name: name, Address: "10.9.0." + string(rune('1'+i))}}})
	}
	token := m.NewToken(t, "of-dns", "")
	policy := &api.ACLPolicy{ID: token.Policies[0].ID, Name: "of-dns"}
	m.setDNSToken(t, token.SecretID)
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
			a := m.Dig(t, r.name, r.qtype)
			if what := r.judge(b, a); what != "" {
				t.Errorf("line %d: %s %s: %v", r.line, b.name, what, a)
			}
		}
	}
	for i, name := range slices.Concat([]string{""}, order) {
		g := grants[name]
		t.Run("with "+name, func(t *testing.T) {
			m.show(t, policy, g.Rules, i)
			look(t, &bearer{Grant: g, name: name})
		})
	}
	t.Run("management", func(t *testing.T) {
		m.setDNSToken(t, lab.RootToken)
		harness.Await(t, "the token", func() bool {
			return !slices.ContainsFunc(marks[:], func(name string) bool { return len(m.Dig(t, name+".node.consul.", dns.TypeA).Answer) == 0 })
		})
		look(t, &bearer{name: "management", all: true})
	})
	t.Run("anonymous", func(t *testing.T) {
		m.setDNSToken(t, "")
		harness.Await(t, "the token", func() bool {
			return !slices.ContainsFunc(marks[:], func(name string) bool { return m.Dig(t, name+".node.consul.", dns.TypeA).Rcode != dns.RcodeNameError })
		})
		look(t, &bearer{name: "anonymous"})
	})
	t.Run("deleted token", func(t *testing.T) {
		m.setDNSToken(t, token.SecretID)
		m.show(t, policy, aclmatrix.Both([]aclmatrix.Right{{Resource: "service", Access: "read", Name: "*"},
			{Resource: "node", Access: "read", Name: "*"}}).Rules, 0)
		if a := m.Dig(t, "q.query.consul.", dns.TypeA); len(a.Answer) != 1 {
			t.Fatal(a)
		}
		if _, err := m.Client.ACL().TokenDelete(token.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		harness.Await(t, "the end of its answers", func() bool {
			return m.Dig(t, "n1.node.consul.", dns.TypeA).Rcode == dns.RcodeServerFailure
		})
		for _, r := range rows {
			if len(r.takes) == 0 {
				continue
			}
			// With a deleted token the answer is SERVFAIL, so that operators notice it.
			// Reverse names still have no result, and the records of the zone itself
			// need no permission.
			a, want := m.Dig(t, r.name, r.qtype), dns.RcodeServerFailure
			if r.qtype == dns.TypePTR || r.qtype == dns.TypeNS {
				want = r.rcode
			}
			if a.Rcode != want || len(a.Answer) > 0 {
				t.Errorf("line %d: %v", r.line, a)
			}
		}
	})
	t.Logf("%d queries with %d tokens", asked, len(order)+3)
}

// TestDNSTokenOfAClientIsForgotten checks that a client agent does not reuse the result
// of a prepared query for another DNS token, or after the token was deleted.
func TestDNSTokenOfAClientIsForgotten(t *testing.T) {
	server := lab.LaunchWithACLs(t, harness.Loopback(t), "-node=s")
	if err := server.Client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 80}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := server.Client.PreparedQuery().Create(&api.PreparedQueryDefinition{Name: "q", Service: api.ServiceQuery{Service: "web"}}, nil); err != nil {
		t.Fatal(err)
	}
	reads := server.NewToken(t, "reads", `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)
	poor := server.NewToken(t, "poor", `node_prefix "" { policy = "read" }`)
	client := &matrix{t: t, Real: lab.Launch(t, harness.Loopback(t), lab.RootToken, "-node=c", "-data-dir="+t.TempDir(), "-retry-join="+server.Addr, "-hcl", lab.DenyAll)}
	given := func(n int) func() bool {
		return func() bool { return len(client.Dig(t, "q.query.consul.", dns.TypeSRV).Answer) == n }
	}
	harness.Await(t, "the servers", func() bool {
		list, _, err := client.Client.Catalog().Service("web", "", nil)
		return err == nil && len(list) == 1
	})
	for _, gone := range []bool{false, true} {
		client.setDNSToken(t, reads.SecretID)
		harness.Await(t, "the answer", given(1))
		for range 10 {
			if !given(1)() {
				t.Error("a later query got no answer")
			}
		}
		if !gone {
			client.setDNSToken(t, poor.SecretID)
			if !given(0)() {
				t.Error("another token gets the same answer")
			}
			continue
		}
		if _, err := server.Client.ACL().TokenDelete(reads.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		harness.Await(t, "the end of the answer", given(0))
		for range 10 {
			if !given(0)() {
				t.Error("the answer is back after its token was deleted")
			}
		}
	}
}
