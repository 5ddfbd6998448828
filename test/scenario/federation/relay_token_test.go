package federation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// chain is a federation of five servers with DNS tokens of their own. dc5 has a link to dc4.
type chain struct {
	*lab.Sites
	tokens   map[int]string // accessor IDs, by datacenter
	policies map[int]acl.Policy
}

func chainSecret(dc int) string { return fmt.Sprintf("d0000000-0000-4000-8000-00000000000%d", dc) }

func withChain(t *testing.T, test func(c chain)) {
	hcl := func(key string) string {
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true
			tokens { initial_management = %q, replication = %[1]q, agent = %[1]q, dns = %q } }`, lab.RootToken, chainSecret(int(key[0]-'0')))
	}
	lab.WithLinks(t, "1s1 2s1 3s1 4s1 5s1", map[string]string{"5": "4s1"}, func(s *lab.Sites) {
		c := chain{s, map[int]string{}, map[int]acl.Policy{}}
		for dc := 1; dc <= 5; dc++ {
			c.grant(dc, lab.ReadAll)
			c.create(dc)
		}
		s.AwaitDNSTokens()
		s.PlaceEverywhere()
		test(c)
	}, hcl)
}

// grant sets the rules of a server's DNS token.
func (c chain) grant(dc int, rules string) {
	p := c.policies[dc]
	p.Name, p.Rules = fmt.Sprint("dns", dc), rules
	c.policies[dc] = *lab.Insist(c.Sites, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: c.AsRoot(), Set: p}).Policy
}

func (c chain) create(dc int) {
	token := acl.Token{SecretID: chainSecret(dc), Policies: []acl.Link{{ID: c.policies[dc].ID}}}
	c.tokens[dc] = lab.Insist(c.Sites, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: c.AsRoot(), Set: token}).Token.AccessorID
}

func (c chain) revoke(dc int) {
	lab.Insist(c.Sites, "1s1", rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: c.AsRoot(), ID: c.tokens[dc]})
}

// lineUp leaves each datacenter only its neighbours.
func (c chain) lineUp() {
	for _, pair := range [][2]string{{"1", "3"}, {"1", "4"}, {"2", "4"}} {
		c.Sever(pair[0], pair[1])
	}
	time.Sleep(20 * time.Second) // the deadline for finding relays; a call would help the servers to find them
}

// endsCall looks at whether the two ends of the chain can call each other.
func (c chain) endsCall() lab.Look {
	return func() error {
		for from, to := range map[string]string{"5s1": "dc1", "1s1": "dc5"} {
			in := &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: to, Token: lab.RootToken}}}
			if _, err := rpc.Call(c.T.Context(), c.Nodes[from].Caller, rpc.CatalogNodes, in); err != nil {
				return fmt.Errorf("a call from %s to %s: %w", from, to, err)
			}
		}
		return nil
	}
}

// problem looks at the line that a server's status has for a datacenter. An empty want means no line.
func (c chain) problem(key, dc, want string) lab.Look {
	return func() error {
		out, _ := overview(c.Sites, key, 2*time.Second)
		got := ""
		for _, p := range out.Problems {
			if p.Datacenter == dc {
				got += p.Text
			}
		}
		if !strings.Contains(got, want) || (want == "" && got != "") || strings.Contains(got, "accessor") {
			return fmt.Errorf("%s says of %s: %q, want %q", key, dc, got, want)
		}
		return nil
	}
}

// The tokens fail before the chain forms, so no server can rely on a path that it has used before.
func TestCallsNeedNoDNSToken(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(c chain){
		"deleted": func(c chain) { c.revoke(2); c.revoke(4) },
		"narrow":  func(c chain) { c.grant(2, lab.ReadWeb); c.grant(3, lab.ReadWeb) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withChain(t, func(c chain) {
				spoil(c)
				c.lineUp()
				c.Consistently(12*time.Second, "in a line", c.endsCall())
			})
		})
	}
}

func TestDeletedTokenOfRelay(t *testing.T) {
	t.Parallel()
	withChain(t, func(c chain) {
		const web = "web.service.dc1"
		c.lineUp()
		c.Expect("at first", "3s1 4s1 5s1", web, "NOERROR 10.9.0.1")
		c.revoke(3)
		deleted := lab.All(
			c.endsCall(),
			c.Answers("3s1", web, "SERVFAIL"),
			c.Answers("4s1 5s1", web, "NOERROR stale 10.9.0.1"),
			c.problem("3s1", "dc1", "is not valid there"),
			c.problem("4s1", "dc1", "the DNS token of server 3s1 of dc3"),
			c.problem("5s1", "dc1", ""),
			c.problem("1s1", "dc5", ""))
		c.Eventually(10*time.Second, "deleted", deleted)
		c.Consistently(10*time.Second, "deleted", deleted)

		c.create(3)
		c.Eventually(10*time.Second, "repaired", c.Answers("3s1 4s1 5s1", web, "NOERROR 10.9.0.1"), c.problem("4s1", "dc1", ""))

		c.revoke(3)
		for _, dc := range []int{5, 4} {
			time.Sleep(10 * time.Second) // the length of the relay's outage
			c.revoke(dc)
			c.Eventually(5*time.Second, "revoked behind that relay", c.Answers(fmt.Sprint(dc, "s1"), web, "SERVFAIL"))
		}
	})
}

func TestNarrowTokenBehindRelay(t *testing.T) {
	t.Parallel()
	withChain(t, func(c chain) {
		const web, cause = "web.service.dc1", "only between global DNS tokens that may read all"
		c.lineUp()
		for _, dc := range []int{5, 3} { // on a link, and in the WAN pool
			key := fmt.Sprint(dc, "s1")
			c.grant(dc, lab.ReadWeb)
			c.Eventually(20*time.Second, "narrow", c.problem(key, "dc1", cause))
			c.grant(dc, lab.ReadAll)
			c.Eventually(25*time.Second, "wide again", c.problem(key, "dc1", ""), c.Answers(key, web, "NOERROR 10.9.0.1"))
		}
		c.grant(3, lab.ReadWeb)
		c.Eventually(5*time.Second, "narrow", c.Answers("3s1", web, "SERVFAIL"))
		c.Mend("1", "3")
		c.Eventually(20*time.Second, "with a direct path", c.Answers("3s1", web, "NOERROR 10.9.0.1"))
	})
}
