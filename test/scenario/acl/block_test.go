package acl_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// blockLab is a federation whose secondary dc2 has a local management token, and a global token that is to be blocked.
type blockLab struct {
	*lab.Sites
	admin  string
	victim *acl.Token
}

// withBlockLab runs test with the given settings in each acl block. The agents named in dns have the victim as their DNS token.
func withBlockLab(t *testing.T, keys, dns, settings string, test func(b blockLab)) {
	hcl := func(key string) string {
		token := lab.RootToken
		if strings.Contains(dns, key) {
			token = lab.VictimSecret
		}
		return fmt.Sprintf(`primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", %s,
			tokens { initial_management = %[2]q, replication = %[2]q, agent = %[2]q, dns = %q } }`, settings, lab.RootToken, token)
	}
	lab.WithSites(t, keys, hcl, func(e *lab.Sites) {
		create := func(secret string, local bool) *acl.Token {
			set := acl.Token{SecretID: secret, Local: local, Policies: []acl.Link{{ID: acl.ManagementID}}}
			return lab.Insist(e, "2s1", rpc.ACLTokenSet,
				&rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: rpc.Target{Token: lab.RootToken}}, Set: set}).Token
		}
		b := blockLab{e, create("", true).SecretID, create(lab.VictimSecret, false)}
		b.Place("2s1", "web", "10.2.0.1")
		b.Place("1s1", "web", "10.1.0.1")
		b.AwaitDNSTokens()
		test(b)
	})
}

// replies sends a request such as "PUT /v1/kv/a BODY" to each of the agents, and looks at the status and a part of the body.
func (b blockLab) replies(keys, token, request string, status int, text string) lab.Look {
	return b.Each(keys, func(n *lab.Node) error {
		if code, body := n.Send(token, request); code != status || !strings.Contains(body, text) {
			return fmt.Errorf("%s: %d %.200s; want %d with %q", request, code, body, status, text)
		}
		return nil
	})
}

// wants is a single look at replies.
func (b blockLab) wants(keys, token, request string, status int, text string) {
	b.T.Helper()
	b.Now("a request", b.replies(keys, token, request, status, text))
}

// victimGets looks at the status that the victim gets for a read, a write and an endpoint of the agent.
func (b blockLab) victimGets(keys string, status int) lab.Look {
	var looks []lab.Look
	for _, request := range []string{"GET /v1/agent/self", "GET /v1/catalog/nodes?stale", "PUT /v1/kv/a"} {
		looks = append(looks, b.replies(keys, lab.VictimSecret, request, status, ""))
	}
	return lab.All(looks...)
}

// reconnect ends a cut, and waits until the calls of dc2 reach the primary.
func (b blockLab) reconnect() {
	b.T.Helper()
	b.Net.HealAll()
	b.Eventually(time.Minute, "the primary is back", b.replies("2s1", lab.RootToken, "GET /v1/catalog/nodes?dc=dc1", http.StatusOK, ""))
	b.Settle()
}

func (b blockLab) block() {
	b.T.Helper()
	b.wants("2c1", b.admin, "PUT /v1/acl/block/"+b.victim.AccessorID, http.StatusOK, b.victim.AccessorID)
	time.Sleep(200 * time.Millisecond) // the deadline after which the first request must be refused
}

func (b blockLab) cutOff() { b.Sever("1", "2") }

// TestBlockWhileCutOff blocks a token that all caches hold, and checks that it stays refused over a restart and after the
// return of the primary.
func TestBlockWhileCutOff(t *testing.T) {
	for _, policy := range []string{acl.DownExtend, acl.DownAsync, acl.DownAllow, acl.DownDeny} {
		for _, replicated := range []bool{false, true} {
			settings := fmt.Sprintf("down_policy = %q, enable_token_replication = %t", policy, replicated)
			t.Run(fmt.Sprint(policy, " ", replicated), func(t *testing.T) {
				withBlockLab(t, "1s1 2s1 2c1", "", settings, func(b blockLab) {
					b.Now("at first", b.victimGets("2s1 2c1", http.StatusOK))
					b.cutOff()
					var waiting sync.WaitGroup
					var status int
					waiting.Go(func() { status, _ = b.Nodes["2c1"].Send(lab.VictimSecret, "GET /v1/kv/b?index=100000&wait=3s") })
					time.Sleep(time.Second) // the query blocks for a third of its wait
					b.block()
					refused := b.victimGets("2s1 2c1", http.StatusForbidden)
					b.Now("blocked", refused)
					if waiting.Wait(); status != http.StatusForbidden {
						t.Errorf("a running blocking query has ended with status %d", status)
					}
					b.wants("2s1 2c1", lab.VictimSecret, "GET /v1/agent/self", http.StatusForbidden, "is blocked in datacenter dc2")
					b.Now("in the primary", b.victimGets("1s1", http.StatusOK))

					time.Sleep(time.Minute) // the caches expire
					b.Now("without caches", refused)
					b.Down("2s1")
					b.wants("2c1", lab.VictimSecret, "GET /v1/agent/self", http.StatusForbidden, "is blocked")
					b.Up("2s1")
					b.Eventually(15*time.Second, "the server is back", b.replies("2s1 2c1", b.admin, "PUT /v1/kv/c", http.StatusOK, ""))
					b.Now("after a restart", refused)

					b.reconnect()
					time.Sleep(30 * time.Second) // the caches expire, and the replication resumes
					b.Now("with the primary", refused)
					b.wants("2c1", b.admin, "GET /v1/acl/blocks", http.StatusOK, b.victim.AccessorID)
					b.wants("2c1", b.admin, "DELETE /v1/acl/block/"+b.victim.AccessorID, http.StatusOK, "true")
					b.Eventually(2*time.Second, "unblocked", b.victimGets("2s1 2c1", http.StatusOK))
				})
			})
		}
	}
}

// TestBlockedTokenIsNotForwarded sends each write that a secondary passes on to its primary.
func TestBlockedTokenIsNotForwarded(t *testing.T) {
	for _, settings := range []string{"enable_token_replication = true", "enable_token_replication = false"} {
		t.Run(settings, func(t *testing.T) {
			withBlockLab(t, "1s1 2s1", "", settings, func(b blockLab) {
				b.CreateEachKind("1s1", "kept")
				lab.Insist(b.Sites, "2s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: rpc.Target{Token: b.admin}, Accessor: b.victim.AccessorID})
				primary := b.Nodes["1s1"].Store.State()
				policy, role := primary.ACLs(nil).PolicyNamed("kept").ID, primary.ACLs(nil).RoleNamed("kept").ID
				for _, request := range []string{
					"PUT /v1/acl/token {}", "PUT /v1/acl/token/" + b.victim.AccessorID + "/clone {}", "DELETE /v1/acl/token/" + b.victim.AccessorID,
					`PUT /v1/acl/policy {"Name":"new"}`, "DELETE /v1/acl/policy/" + policy,
					`PUT /v1/acl/role {"Name":"new"}`, "DELETE /v1/acl/role/" + role,
					`PUT /v1/config {"Kind":"service-defaults","Name":"new"}`, "DELETE /v1/config/service-defaults/kept",
					`PUT /v1/connect/intentions/exact?source=a&destination=b {"Action":"allow"}`,
					"PUT /v1/dns/zones/new.example", "DELETE /v1/dns/zones/kept.example",
					`PUT /v1/dns/records {"Changes":[{"Verb":"set","Name":"a.kept.example","Type":"A","Data":["10.0.0.1"]}]}`,
					`PUT /v1/dns/keys/new {"Zone":"kept.example"}`, "DELETE /v1/dns/keys/kept",
				} {
					b.wants("2s1", lab.VictimSecret, request, http.StatusForbidden, "blocked")
				}
				b.wants("2s1", lab.VictimSecret, `PUT /v1/config?dc=dc1 {"Kind":"service-defaults","Name":"new"}`, http.StatusOK, "true")
				b.wants("2s1", lab.RootToken, `PUT /v1/acl/role {"Name":"new"}`, http.StatusOK, "new")
			})
		})
	}
}

// TestBlockedDNSToken checks subscriptions, relayed names and the saved rights of a server. The server has restarted, so
// it knows the token only from those rights.
func TestBlockedDNSToken(t *testing.T) {
	withBlockLab(t, "1s1 2s1 2c1", "2s1 2c1", "enable_token_replication = false", func(b blockLab) {
		b.Expect("at first", "2s1 2c1", "web.service", "NOERROR 10.2.0.1")
		b.Expect("at first", "2c1", "web.service.dc1", "NOERROR 10.1.0.1")
		b.cutOff()
		b.block()
		b.Expect("blocked", "2s1 2c1", "web.service", "SERVFAIL")
		b.Expect("blocked", "2c1", "web.service.dc1", "SERVFAIL")
		b.wants("2c1", b.admin, "DELETE /v1/acl/block/"+b.victim.AccessorID, http.StatusOK, "true")
		b.Eventually(35*time.Second, "unblocked", b.Answers("2s1 2c1", "web.service", "NOERROR 10.2.0.1"))

		// The commit index is not on disk yet, so the server starts with the block.
		b.Down("2s1")
		b.Up("2s1")
		b.Eventually(15*time.Second, "with saved rights",
			b.replies("2c1", b.admin, "GET /v1/acl/blocks", http.StatusOK, ""), b.Answers("2s1", "web.service", "NOERROR stale 10.2.0.1"))
		b.block()
		// Each check of the token waits for the primary.
		b.Eventually(5*time.Second, "blocked again", b.Answers("2s1", "web.service", "SERVFAIL"))
	})
}

// TestBlockOfDeletedToken checks the advice of a failed deletion, and that no cache revives a token that was blocked and then
// deleted.
func TestBlockOfDeletedToken(t *testing.T) {
	withBlockLab(t, "1s1 2s1 2c1", "", "enable_token_replication = false", func(b blockLab) {
		deletion := "DELETE /v1/acl/token/" + b.victim.AccessorID
		b.Now("at first", b.victimGets("2s1 2c1", http.StatusOK))
		b.cutOff()
		advises := b.replies("2s1 2c1", lab.RootToken, deletion, http.StatusInternalServerError, `"consul acl token block"`)
		b.Now("just cut off", advises)
		time.Sleep(time.Minute) // gossip notices the cut
		b.Now("cut off", advises)
		b.block()
		b.Now("blocked", b.victimGets("2c1", http.StatusForbidden)) // an agent learns of a block when it checks a token
		b.reconnect()
		b.wants("2c1", lab.RootToken, deletion, http.StatusOK, "true")
		b.Eventually(time.Minute, "deleted", b.replies("2c1", b.admin, "GET /v1/acl/blocks", http.StatusOK, "TokenGoneTime"))
		b.cutOff()
		b.wants("2c1", b.admin, "DELETE /v1/acl/block/"+b.victim.AccessorID, http.StatusOK, "true")
		b.Consistently(time.Second, "unblocked",
			b.replies("2s1 2c1", lab.VictimSecret, "GET /v1/agent/self", http.StatusForbidden, ""),
			b.replies("2s1 2c1", lab.VictimSecret, "PUT /v1/kv/a", http.StatusForbidden, ""))
	})
}

// TestBlockOutlivesPromotion checks that a blocked token cannot promote its datacenter, and stays blocked when another does.
func TestBlockOutlivesPromotion(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		victim := s.Manager("1s1", "leaked", false)
		s.WantToken("2s1", victim, true)
		s.Down("1s1")
		time.Sleep(time.Minute) // the length of the outage
		lab.Insist(s, "2s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: s.AsRoot().Target, Accessor: victim.AccessorID})
		asVictim := rpc.Target{Token: victim.SecretID}
		if _, err := s.TryPromote("2s1", rpc.PromoteRequest{Target: asVictim}); !errors.Is(err, fault.Denied) {
			t.Errorf("a promotion with the blocked token: %v", err)
		}
		s.PromoteWith("2s1", lab.RootToken)
		s.Up("1s1")
		s.WantPrimary("1s1 2s1", "dc2")
		s.Consistently(time.Minute, "after the promotion", func() error {
			_, err := rpc.Call(s.T.Context(), s.Nodes["2s1"].Caller, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: asVictim})
			if !errors.Is(err, fault.Denied) {
				return fmt.Errorf("resolving the token: %v, want a denial", err)
			}
			return nil
		})
	})
}
