package daemon_test

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/model/ca"
	"consul.internal/model/configentry"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// promotable gives each agent of a federation the files that the manual describes. The primary is dc1.
func promotable(key string) string {
	tokens, copies := fmt.Sprintf("replication = %q", rootToken), true
	if key[0] == '1' {
		tokens, copies = fmt.Sprintf("initial_management = %q", rootToken), false
	}
	if key[1] == 'c' {
		tokens, copies = "", false
	}
	return fmt.Sprintf(`primary_datacenter = "dc1"
		acl { enabled = true, default_policy = "deny", enable_token_replication = %t
		tokens { agent = %q
		%s } }`, copies, rootToken, tokens)
}

// withPromotable runs test when the secondaries have their first copies.
func withPromotable(t *testing.T, keys string, hcl func(string) string, test func(s *sites)) {
	t.Parallel()
	withSites(t, keys, hcl, func(s *sites) {
		time.Sleep(10 * time.Second)
		test(s)
	})
}

func (s *sites) tryPromote(key string, in rpc.PromoteRequest) (*promotion.Outcome, error) {
	return rpc.Call(s.t.Context(), s.nodes[key].d.Caller(), rpc.Promote, &in)
}

func (s *sites) promoteWith(key, secret string) *promotion.Outcome {
	s.t.Helper()
	out, err := s.tryPromote(key, rpc.PromoteRequest{Target: rpc.Target{Token: secret}})
	if err != nil || !out.Promoted {
		s.t.Fatalf("promotion at %s: %+v, %v", key, out, err)
	}
	return out
}

// wantPrimary waits until each of the agents has the primary.
func (s *sites) wantPrimary(keys, want string) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		if !s.await(time.Minute, func() bool { return s.nodes[key].d.Primary() == want }) {
			s.t.Fatalf("%s has the primary %s, want %s", key, s.nodes[key].d.Primary(), want)
		}
	}
}

func (s *sites) asRoot() rpc.ACLWrite { return rpc.ACLWrite{Target: rpc.Target{Token: s.token}} }

// manager creates a token with all rights.
func (s *sites) manager(key, description string, local bool) *acl.Token {
	s.t.Helper()
	set := acl.Token{Description: description, Local: local, Policies: []acl.Link{{ID: acl.ManagementID}}}
	return insist(s, key, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: set}).Token
}

func (s *sites) tokenWith(key string, policy acl.Policy) *acl.Token {
	s.t.Helper()
	id := insist(s, key, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: policy}).Policy.ID
	set := acl.Token{Policies: []acl.Link{{ID: id}}}
	return insist(s, key, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: set}).Token
}

func (s *sites) revoke(key string, t *acl.Token) {
	s.t.Helper()
	insist(s, key, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: s.asRoot(), ID: t.AccessorID})
}

// wantToken waits until the servers store the token, or do not.
func (s *sites) wantToken(keys string, t *acl.Token, want bool) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		if !s.await(time.Minute, func() bool { return s.nodes[key].d.Store().State().ACLs(nil).Token(t.AccessorID) != nil == want }) {
			s.t.Fatalf("%s has the token %q: %t", key, t.Description, !want)
		}
	}
}

func (s *sites) defaults(name string) *rpc.ConfigApplyRequest {
	e, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"` + name + `"}`))
	mustSucceed(s.t, err)
	return &rpc.ConfigApplyRequest{Target: rpc.Target{Token: s.token}, Put: e}
}

func (s *sites) wantEntries(keys, want string) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		var names []string
		if !s.await(time.Minute, func() bool {
			_, all := s.nodes[key].d.Store().State().ConfigEntries().List(nil, "")
			names = nil
			for _, e := range all {
				names = append(names, e.Name)
			}
			return strings.Join(names, " ") == want
		}) {
			s.t.Fatalf("%s has the config entries %v, want %q", key, names, want)
		}
	}
}

// wantProblem waits until a server reports a problem with the text, or none at all if that is "".
func (s *sites) wantProblem(key, text string) {
	s.t.Helper()
	var got string
	if !s.await(time.Minute, func() bool {
		all := s.nodes[key].d.PromotionProblems()
		got = fmt.Sprint(all)
		return (text == "" && len(all) == 0) || (text != "" && strings.Contains(got, text))
	}) {
		s.t.Fatalf("%s reports %s, want %q", key, got, text)
	}
}

func (s *sites) uncopiedFiles(key string) []string {
	files, err := filepath.Glob(filepath.Join(s.nodes[key].dir, "uncopied-changes-*.json"))
	mustSucceed(s.t, err)
	return files
}

func (s *sites) removeUncopied(key string) {
	for _, file := range s.uncopiedFiles(key) {
		mustSucceed(s.t, os.Remove(file))
	}
}

// wantUncopied checks the changes that a server has saved, such as "created token", and returns the text of the file.
func (s *sites) wantUncopied(key string, want ...string) string {
	s.t.Helper()
	if !s.await(time.Minute, func() bool {
		c := s.nodes[key].d.Store().State().Cluster()
		return len(c.Replica.Unsaved) == 0 && (c.Promotion == nil || !c.Promotion.Unsaved)
	}) {
		s.t.Fatalf("%s has not saved its changes", key)
	}
	files := s.uncopiedFiles(key)
	if len(files) != min(len(want), 1) {
		s.t.Fatalf("%s has saved %v; want %v", key, files, want)
	}
	if len(want) == 0 {
		return ""
	}
	text, errRead := os.ReadFile(files[0])
	info, errStat := os.Stat(files[0])
	var file struct {
		Changes []struct{ Kind, Change string }
	}
	mustSucceed(s.t, errRead, errStat, json.Unmarshal(text, &file))
	var got []string
	for _, c := range file.Changes {
		got = append(got, c.Change+" "+c.Kind)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) || info.Mode().Perm() != 0o600 {
		s.t.Fatalf("%s has saved %v with mode %v, want %v", key, got, info.Mode(), want)
	}
	s.wantProblem(key, files[0])
	return string(text)
}

// sever cuts the network between the agents whose keys begin with a and those whose keys begin with b. mend restores it.
func (s *sites) sever(a, b string) { s.between(a, b, s.net.Cut) }
func (s *sites) mend(a, b string)  { s.between(a, b, s.net.Heal) }

func (s *sites) acceptAt(key, datacenter, secret string) *rpc.AcceptDatacenterReply {
	s.t.Helper()
	return insist(s, key, rpc.AcceptDatacenter, &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: secret}, Name: datacenter})
}

// rebuild starts a failed server with an empty disk and its old files.
func (s *sites) rebuild(key string) {
	s.t.Helper()
	s.nodes[key].end.Wait()
	time.Sleep(2 * time.Minute)
	mustSucceed(s.t, os.RemoveAll(s.nodes[key].dir))
	s.up(key)
}

// editPrimary restarts servers with another primary_datacenter.
func (s *sites) editPrimary(keys, primary string) {
	s.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		s.nodes[key].args = append(s.nodes[key].args, fmt.Sprintf("-hcl=primary_datacenter=%q", primary))
		mustSucceed(s.t, s.stop(s.nodes[key]), s.start(s.nodes[key]))
	}
	time.Sleep(20 * time.Second)
}

func TestPromoteAfterLoss(t *testing.T) {
	withPromotable(t, "1s1 2s1 2c1 3s1", promotable, func(s *sites) {
		revoked, later := s.manager("1s1", "revoked", false), s.manager("1s1", "revoked by the new primary", false)
		insist(s, "1s1", rpc.ConfigApply, s.defaults("copied"))
		s.wantToken("2s1 3s1", later, true)
		s.wantEntries("2s1 3s1", "copied")
		s.sever("1", "")
		uncopied := s.manager("1s1", "uncopied", false)
		s.revoke("1s1", revoked)
		insist(s, "1s1", rpc.ConfigApply, s.defaults("uncopied"))
		s.down("1s1")
		s.mend("1", "")
		time.Sleep(2 * time.Minute)

		plan, err := s.tryPromote("2c1", rpc.PromoteRequest{Target: rpc.Target{Token: rootToken}, DryRun: true})
		mustSucceed(s.t, err)
		if c := plan.Copies[0]; plan.Promoted || plan.Handover || c.Count != 4 || c.Age < 2*time.Minute || c.Age > 3*time.Minute || c.AtLeast ||
			plan.Others[0].Answers || !plan.Others[1].Follows || plan.Others[1].Copies == nil {
			s.t.Errorf("dry run: %+v", plan)
		}
		if _, err := s.tryPromote("2c1", rpc.PromoteRequest{Target: rpc.Target{Token: rootToken}, Handover: true}); err == nil {
			s.t.Error("a promotion that demands a handover succeeds without the primary")
		}
		s.wantPrimary("2s1 3s1", "dc1")
		s.promoteWith("2c1", rootToken)
		fresh := s.manager("3s1", "fresh", false)
		s.revoke("2c1", later)
		s.wantToken("2s1 3s1", fresh, true)
		s.wantPrimary("2c1", "dc2")

		s.up("1s1")
		s.await(time.Minute, s.nodes["1s1"].d.Store().IsLeader)
		insist(s, "1s1", rpc.ConfigApply, s.defaults("returned")) // it must learn before this write
		s.wantPrimary("1s1", "dc2")
		if text := s.wantUncopied("1s1", "created config-entry", "created token", "deleted token"); !strings.Contains(text, uncopied.SecretID) {
			s.t.Errorf("the file lacks the secret of the token: %s", text)
		}
		s.wantToken("1s1 2s1 3s1", fresh, true)
		s.wantToken("1s1 2s1 3s1", uncopied, false)
		s.wantToken("1s1 2s1 3s1", later, false)
		s.wantEntries("1s1 2s1 3s1", "copied returned")
		s.wantProblem("2s1", "dc1 has saved changes that dc2 has never copied")
		s.acceptAt("1s1", "dc2", rootToken)
		s.wantProblem("1s1", "")
		s.wantProblem("2s1", "")

		s.down("1s1", "2s1", "3s1")
		s.up("1s1", "2s1", "3s1")
		s.wantToken("1s1 2s1 3s1", s.manager("1s1", "after restarts", false), true)
		s.wantPrimary("1s1 2s1 3s1", "dc2")
		_, err = rpc.Call(s.t.Context(), s.nodes["2s1"].d.Caller(), rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{})
		if !errors.Is(err, fault.Denied) {
			s.t.Errorf("bootstrap in the new primary: %v", err)
		}
	})
}

func TestPromoteHandsOverWithoutLoss(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", func(key string) string {
		return strings.Replace(promotable(key), "replication = true", "replication = "+fmt.Sprint(key[0] == '2'), 1)
	}, func(s *sites) {
		s.distance("1", "2", 80*time.Millisecond)
		var wg sync.WaitGroup
		var acknowledged []string
		wg.Go(func() {
			for i := range 150 {
				name := fmt.Sprintf("e%03d", i)
				if _, err := rpc.Call(s.t.Context(), s.nodes["1s1"].d.Caller(), rpc.ConfigApply, s.defaults(name)); err == nil {
					acknowledged = append(acknowledged, name)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
		time.Sleep(100 * time.Millisecond)
		out := s.promoteWith("2s1", rootToken)
		wg.Wait()
		if !out.Handover || !out.Others[0].Follows || !out.Others[1].Follows || len(acknowledged) < 100 {
			s.t.Errorf("%d writes were acknowledged; %+v", len(acknowledged), out)
		}
		s.wantPrimary("1s1 3s1", "dc2") // dc3 has no tokens, and takes the word of dc1
		for _, name := range acknowledged {
			if _, e := s.nodes["2s1"].d.Store().State().ConfigEntries().Get(nil, "service-defaults", name); e == nil {
				s.t.Errorf("the acknowledged entry %s is lost", name)
			}
		}
		s.wantUncopied("1s1")

		if _, err := s.tryPromote("3s1", rpc.PromoteRequest{Target: rpc.Target{Token: rootToken}}); !errors.Is(err, fault.Conflict) {
			s.t.Errorf("promotion without replicated tokens: %v", err)
		}
		if out := s.promoteWith("1s1", rootToken); !out.Handover {
			s.t.Errorf("the way back: %+v", out)
		}
		s.wantPrimary("1s1 2s1 3s1", "dc1")
		s.wantToken("1s1 2s1", s.manager("3s1", "back", false), true)
		s.wantUncopied("2s1")
	})
}

func TestPromoteOnBothSidesOfACut(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1 4s1", promotable, func(s *sites) {
		revoked := s.manager("1s1", "revoked", false)
		s.wantToken("2s1 3s1 4s1", revoked, true)
		s.down("1s1")
		s.sever("2", "3")
		s.sever("2", "4")
		s.promoteWith("3s1", rootToken)
		s.wantPrimary("4s1", "dc3")
		s.promoteWith("2s1", rootToken) // the later one wins
		won, lost := s.manager("2s1", "won", false), s.manager("4s1", "lost", false)
		s.revoke("4s1", revoked)
		s.mend("2", "4") // dc2 reaches dc3 only through dc4
		s.wantPrimary("2s1 3s1 4s1", "dc2")
		s.wantUncopied("3s1", "created token", "deleted token")
		s.wantToken("2s1 3s1 4s1", won, true)
		s.wantToken("2s1 3s1 4s1", lost, false)
	})
}

// TestPromoteLoserSavesWhatItInherited has changes that only the loser of two promotions has copied from the former primary.
func TestPromoteLoserSavesWhatItInherited(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		revoked := s.manager("1s1", "revoked", false)
		s.wantToken("2s1 3s1", revoked, true)
		s.sever("3", "")
		s.revoke("1s1", revoked)
		s.promoteWith("2s1", rootToken)
		s.wantUncopied("1s1")
		insist(s, "2s1", rpc.ConfigApply, s.defaults("own"))
		s.promoteWith("3s1", rootToken)
		s.mend("3", "")
		s.wantPrimary("1s1 2s1 3s1", "dc3")
		if text := s.wantUncopied("2s1", "created config-entry", "deleted token"); strings.Count(text, `"Inherited": true`) != 1 {
			s.t.Errorf("the file does not mark exactly the revocation as inherited: %s", text)
		}
	})
}

func TestPromoteIsVerified(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		local, revoked := s.manager("2s1", "local", true), s.manager("1s1", "revoked", false)
		weak := insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.asRoot(), Set: acl.Token{Description: "weak"}}).Token
		s.wantToken("2s1 3s1", weak, true)
		for _, token := range []*acl.Token{local, weak} {
			if _, err := s.tryPromote("2s1", rpc.PromoteRequest{Target: rpc.Target{Token: token.SecretID}}); !errors.Is(err, fault.Denied) {
				s.t.Errorf("promotion with the token %q: %v", token.Description, err)
			}
		}
		signed := func(t *acl.Token, change func(*promotion.Promotion)) promotion.History {
			p := promotion.Promotion{Generation: 1, Datacenter: "dc2", Replaces: []string{"dc1"}, Accessor: t.AccessorID}
			p.Proof = p.Sign(t.SecretID)
			change(&p)
			return promotion.History{p}
		}
		same := func(*promotion.Promotion) {}
		for want, histories := range map[promotion.Refusal][]promotion.History{
			promotion.NoToken:  {signed(local, same), signed(revoked, func(p *promotion.Promotion) { p.Datacenter = "dc3" })},
			promotion.NoRights: {signed(weak, same)},
		} {
			for _, h := range histories {
				for _, key := range []string{"1s1", "2s1", "3s1"} {
					if out := insist(s, key, rpc.PromotionExchange, &rpc.ExchangeRequest{History: h}); out.Refusal != want || out.Primary != "dc1" {
						s.t.Errorf("%s answers %+v with %+v, want %s", key, h, out, want)
					}
				}
			}
		}
		time.Sleep(10 * time.Second)
		s.wantProblem("1s1", "") // no datacenter has confirmed these

		s.sever("2", "")
		s.revoke("1s1", revoked)
		s.wantToken("3s1", revoked, false)
		s.promoteWith("2s1", revoked.SecretID)
		s.mend("2", "")
		s.wantProblem("1s1", "dc2 was promoted, and dc1 does not follow it: it has no valid global token")
		s.wantProblem("3s1", "consul federation accept dc2")
		s.wantProblem("2s1", "dc3 does not follow the promotion of dc2")
		s.wantPrimary("1s1 3s1", "dc1")

		s.promoteWith("2s1", rootToken)
		s.wantPrimary("1s1 2s1 3s1", "dc2")
		s.wantUncopied("1s1", "deleted token")
		s.wantProblem("3s1", "")
		if out, err := s.tryPromote("2s1", rpc.PromoteRequest{Target: rpc.Target{Token: rootToken}}); err != nil || out.Needed || out.Promoted {
			s.t.Errorf("promotion of the primary: %+v, %v", out, err)
		}
	})
}

// TestWrongPromotionIsUndone checks that the primary can overrule a promotion, which then does not return with its token.
func TestWrongPromotionIsUndone(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		blocked := s.manager("1s1", "blocked", false)
		s.wantToken("2s1 3s1", blocked, true)
		s.sever("2", "")
		insist(s, "1s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: s.asRoot().Target, Accessor: blocked.AccessorID})
		insist(s, "3s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: s.asRoot().Target, Accessor: blocked.AccessorID})
		s.promoteWith("2s1", blocked.SecretID)
		insist(s, "2s1", rpc.ConfigApply, s.defaults("wrong"))
		s.mend("2", "")
		s.wantProblem("1s1", "otherwise run in dc1: consul federation promote")
		s.promoteWith("1s1", rootToken)
		s.wantPrimary("1s1 2s1 3s1", "dc1")
		s.wantUncopied("2s1", "created config-entry")
		if out := insist(s, "1s1", rpc.PromotionExchange, &rpc.ExchangeRequest{}); out.History.Last().Generation != 2 {
			s.t.Errorf("dc1 has the promotions %+v, which do not outrank the wrong one", out.History)
		}
	})
}

func TestSecondClusterIsNotPromoted(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	withSites(t, "1s1 2s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *sites) {
		s.clone("2s1", spec{key: "9s1", flags: []string{"-retry-join-wan=1s1", `-hcl=primary_datacenter = "dc1"`}})
		time.Sleep(20 * time.Second)
		if _, err := s.tryPromote("9s1", rpc.PromoteRequest{}); err == nil || !strings.Contains(err.Error(), "another cluster") {
			s.t.Errorf("the promotion of the clone: %v", err)
		}
		_, err := s.tryPromote("9s1", rpc.PromoteRequest{Force: true})
		mustSucceed(s.t, err)
		time.Sleep(30 * time.Second)
		s.wantPrimary("1s1 2s1", "dc1")
		s.promoteWith("2s1", "")
		s.wantPrimary("1s1 2s1", "dc2")
	})
}

// TestRestoreInSecondaryCopiesAgain checks that a snapshot does not bring back a revoked token for longer than a moment.
func TestRestoreInSecondaryCopiesAgain(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		revoked := s.manager("1s1", "revoked", false)
		s.wantToken("2s1", revoked, true)
		var before bytes.Buffer
		mustSucceed(s.t, s.nodes["2s1"].d.Store().Save(s.t.Context(), func(uint64) (io.Writer, error) { return &before, nil }))
		s.revoke("1s1", revoked)
		s.wantToken("2s1", revoked, false)
		mustSucceed(s.t, s.nodes["2s1"].d.Store().Restore(s.t.Context(), &before))
		time.Sleep(2 * time.Second)
		if s.nodes["2s1"].d.Store().State().ACLs(nil).Token(revoked.AccessorID) != nil {
			s.t.Error("the secondary has the revoked token two seconds after the restore")
		}
	})
}

func TestPromoteNeedsForceIfThePrimaryRefuses(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		policy := acl.Policy{Name: "branch", Rules: "acl = \"write\"\noperator = \"write\"", Datacenters: []string{"dc2"}}
		branch := s.tokenWith("1s1", policy)
		s.wantToken("2s1", branch, true)
		in := rpc.PromoteRequest{Target: rpc.Target{Token: branch.SecretID}}
		if _, err := s.tryPromote("2s1", in); err == nil || !strings.Contains(err.Error(), "dc1 answers and would not follow") {
			s.t.Fatalf("without force: %v", err)
		}
		in.Force = true
		if out, err := s.tryPromote("2s1", in); err != nil || !out.Promoted || out.Others[0].Follows {
			s.t.Fatalf("with force: %+v, %v", out, err)
		}
		s.wantProblem("1s1", "lacks acl:write or operator:write there")
		s.wantPrimary("1s1", "dc1")
		operator := s.tokenWith("1s1", acl.Policy{Name: "operator", Rules: `operator = "write"`})
		accept := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: operator.SecretID}, Name: "dc2"}
		if _, err := rpc.Call(s.t.Context(), s.nodes["1s1"].d.Caller(), rpc.AcceptDatacenter, accept); !errors.Is(err, fault.Denied) {
			s.t.Errorf("accepted without acl:write: %v", err)
		}
		if !s.acceptAt("1s1", "dc2", rootToken).Follows {
			s.t.Error("dc1 does not follow after the operator has accepted dc2")
		}
		s.wantPrimary("1s1", "dc2")
	})
}

// TestPromoteTwiceWhileASiteIsDown has a second promotion by a token that dc4 has never seen.
func TestPromoteTwiceWhileASiteIsDown(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1 4s1", promotable, func(s *sites) {
		s.down("1s1", "4s1")
		s.promoteWith("2s1", rootToken)
		second := s.manager("2s1", "second", false)
		s.wantToken("3s1", second, true)
		s.promoteWith("3s1", second.SecretID)
		s.up("4s1")
		s.wantPrimary("2s1 3s1 4s1", "dc3")
		s.wantToken("4s1", second, true)
		s.wantProblem("3s1", "")
	})
}

func TestPromoteAndRebuild(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		var before bytes.Buffer
		mustSucceed(s.t, s.nodes["2s1"].d.Store().Save(s.t.Context(), func(uint64) (io.Writer, error) { return &before, nil }))
		s.promoteWith("2s1", rootToken)
		mustSucceed(s.t, s.nodes["2s1"].d.Store().Restore(s.t.Context(), &before))
		if got := s.nodes["2s1"].d.Primary(); got != "dc2" {
			s.t.Errorf("the primary is %s after the restore of an older snapshot", got)
		}
		kept := s.manager("2s1", "kept", false)
		for _, key := range []string{"1s1", "3s1"} {
			s.nodes[key].args = append(s.nodes[key].args, "-retry-join-wan=2s1")
		}
		s.down("1s1", "3s1")
		s.rebuild("3s1") // it has nothing but its replication token
		s.wantPrimary("3s1", "dc2")
		s.rebuild("1s1") // it has nothing but its initial token
		s.wantPrimary("1s1", "dc2")
		s.wantUncopied("1s1")
		s.wantToken("1s1 2s1 3s1", kept, true)
	})
}

func TestPromoteAndEditFiles(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1 4s1", nil, func(s *sites) {
		s.editPrimary("2s1 3s1", "dc1") // dc4 stays its own primary, and there are no ACLs
		insist(s, "4s1", rpc.ConfigApply, s.defaults("apart"))
		if out := s.promoteWith("2s1", ""); out.Others[2].Follows {
			s.t.Errorf("dc4 follows: %+v", out)
		}
		s.wantPrimary("1s1 2s1 3s1", "dc2")
		var want []string
		for _, primary := range []string{"dc2", "dc1", "dc3"} {
			s.editPrimary("1s1 2s1 3s1", primary)
			s.wantPrimary("1s1 2s1 3s1", primary)
			name := fmt.Sprint("e", len(want))
			insist(s, "2s1", rpc.ConfigApply, s.defaults(name))
			want = append(want, name)
			s.wantEntries("1s1 2s1 3s1", strings.Join(want, " "))
		}
		s.promoteWith("1s1", "")
		s.wantPrimary("1s1 2s1 3s1", "dc1")
		s.wantPrimary("4s1", "dc4")
		s.wantEntries("4s1", "apart")
	})
}

func TestPromoteSurvivesElections(t *testing.T) {
	harness.Heavy(t)
	withPromotable(t, "1s1 2s1 2s2 2s3", promotable, func(s *sites) {
		s.down("1s1")
		s.promoteWith("2s2", rootToken)
		for _, key := range []string{"2s1", "2s2", "2s3"} {
			s.down(key)
			s.up(key)
			time.Sleep(15 * time.Second)
			s.wantToken("2s1 2s2 2s3", s.manager(key, "after the restart of "+key, false), true)
		}
		s.up("1s1")
		s.wantPrimary("1s1 2s1 2s2 2s3", "dc2")
	})
}

// meshLeaf returns the chain of a new leaf, and the roots that its datacenter trusts.
func (s *sites) meshLeaf(key string) ([]*x509.Certificate, ca.Roots) {
	s.t.Helper()
	roots := insist(s, key, rpc.CARoots, &rpc.CARootsRequest{Create: true}).Roots
	id := ca.ID{TrustDomain: roots.TrustDomain, Datacenter: "dc" + key[:1], Service: "web"}
	csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{id.URI()}}, "ec", 256)
	mustSucceed(s.t, err)
	out := insist(s, key, rpc.CASign, &rpc.CASignRequest{Target: rpc.Target{Token: s.token}, CSR: csr, Now: time.Now()})
	chain, err := ca.ParseChain(out.Chain)
	mustSucceed(s.t, err)
	return chain, out.Roots
}

// TestPromoteKeepsTheMesh checks that every leaf is valid under every list of roots, from before and after the promotion.
func TestPromoteKeepsTheMesh(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		chains, lists := map[string][]*x509.Certificate{}, map[string]ca.Roots{}
		collect := func(when, keys string) {
			time.Sleep(45 * time.Second)
			for key := range strings.FieldsSeq(keys) {
				chains[when+" "+key], lists[when+" "+key] = s.meshLeaf(key)
			}
		}
		collect("before", "1s1 2s1 3s1")
		s.down("1s1")
		s.promoteWith("2s1", rootToken)
		collect("after", "2s1 3s1")
		s.up("1s1")
		collect("returned", "1s1")
		s.promoteWith("3s1", rootToken)
		collect("again", "1s1 2s1 3s1")
		for leaf, chain := range chains {
			for name, roots := range lists {
				if err := ca.Verify(chain, roots.CertPool(), time.Now()); err != nil {
					s.t.Errorf("the leaf %q under the roots %q: %v", leaf, name, err)
				}
			}
		}
		active := func(name string) string { return lists[name].ActiveRootID }
		if root := active("after 2s1"); root == active("before 1s1") || root != active("after 3s1") || root != active("returned 1s1") ||
			root == active("again 1s1") {
			s.t.Errorf("the datacenters have not moved to the root of each new primary")
		}
		if old := lists["after 2s1"].Roots[0]; !old.RetireAt.IsZero() {
			s.t.Errorf("the root that dc1 still uses retires at %v", old.RetireAt)
		}
		if s.nodes["1s1"].d.Store().CA().RootKey != "" {
			s.t.Error("the former primary keeps the key of its root")
		}
	})
}

// limitIntermediate gives a secondary an intermediate as release 0.2.0 signs it.
func (s *sites) limitIntermediate(key string) {
	primary, next := s.nodes["1s1"].d.Store().CA(), s.nodes[key].d.Store().CA().Clone()
	root, errRoot := ca.ParseCert(primary.RootSigner().Cert)
	signer, errKey := tlsx.ParseKey([]byte(primary.RootKey))
	c, errCert := ca.ParseCert(next.Intermediate.Cert)
	mustSucceed(s.t, errRoot, errKey, errCert)
	c.MaxPathLen, c.MaxPathLenZero = 0, true
	der, err := x509.CreateCertificate(rand.Reader, c, root, c.PublicKey, signer)
	mustSucceed(s.t, err)
	next.Intermediate.Cert = ca.Encode(&x509.Certificate{Raw: der})
	mustSucceed(s.t, s.nodes[key].d.Store().WriteCA(s.t.Context(), next))
}

func TestPromoteWithIntermediateOfEarlierRelease(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		s.meshLeaf("2s1")
		s.meshLeaf("3s1")
		s.limitIntermediate("3s1")
		s.down("3s1")
		s.up("3s1")
		time.Sleep(45 * time.Second)
		if chain, _ := s.meshLeaf("3s1"); chain[1].MaxPathLenZero {
			s.t.Error("an upgraded secondary keeps an intermediate that may not cross-sign")
		}

		s.sever("1", "")
		s.limitIntermediate("2s1")
		s.promoteWith("2s1", rootToken)
		time.Sleep(45 * time.Second)
		two, rootsOfTwo := s.meshLeaf("2s1")
		three, rootsOfThree := s.meshLeaf("3s1")
		mustSucceed(s.t, ca.Verify(two, rootsOfThree.CertPool(), time.Now()), ca.Verify(three, rootsOfTwo.CertPool(), time.Now()))
		if len(rootsOfTwo.Roots) != 2 || s.nodes["2s1"].logs.FilterMessageSnippet("may not cross-sign").Len() != 1 {
			s.t.Errorf("%d roots, or no warning", len(rootsOfTwo.Roots))
		}
	})
}

// TestPromoteAndRebuildWithoutTheToken has a former primary and a secondary that cannot verify the promotion.
func TestPromoteAndRebuildWithoutTheToken(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", func(key string) string {
		return strings.Replace(promotable(key), "replication = true", "replication = "+fmt.Sprint(key[0] == '2'), 1)
	}, func(s *sites) {
		operator := s.manager("1s1", "operator", false)
		s.wantToken("2s1", operator, true)
		s.down("1s1")
		s.promoteWith("2s1", operator.SecretID)
		s.wantProblem("3s1", "without acl.enable_token_replication")
		s.acceptAt("3s1", "dc2", rootToken) // the token is cached
		s.wantPrimary("3s1", "dc2")

		s.rebuild("1s1")
		s.wantProblem("1s1", "run in dc1: consul federation accept dc2")
		s.wantProblem("2s1", "dc1 does not follow")
		s.wantToken("2s1", operator, true)
		s.acceptAt("1s1", "dc2", rootToken)
		s.nodes["1s1"].args = append(s.nodes["1s1"].args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", rootToken))
		mustSucceed(s.t, s.stop(s.nodes["1s1"]), s.start(s.nodes["1s1"]))
		s.wantToken("1s1", operator, true)
		s.wantProblem("2s1", "")
	})
}

func TestReplicationResumesSoon(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		s.down("1s1")
		time.Sleep(5 * time.Minute)
		s.up("1s1")
		token := s.manager("1s1", "after the outage", false)
		time.Sleep(8 * time.Second)
		if s.nodes["2s1"].d.Store().State().ACLs(nil).Token(token.AccessorID) == nil {
			s.t.Error("dc2 lacks the new token")
		}
	})
}
