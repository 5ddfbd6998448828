package federation_test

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
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/model/ca"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// hasEntries looks at the names of the config entries that the servers store.
func hasEntries(s *lab.Sites, keys, want string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		_, all := n.Store.State().ConfigEntries().List(nil, "")
		var names []string
		for _, e := range all {
			names = append(names, e.Name)
		}
		if strings.Join(names, " ") != want {
			return fmt.Errorf("it has the config entries %v, want %q", names, want)
		}
		return nil
	})
}

func wantEntries(s *lab.Sites, keys, want string) {
	s.T.Helper()
	s.Eventually(time.Minute, "the config entries replicate", hasEntries(s, keys, want))
}

// hasProblem looks at whether a server reports a problem with the text, or none at all if that is "".
func hasProblem(s *lab.Sites, key, text string) lab.Look {
	return func() error {
		all := s.Nodes[key].Operations.Replicator.PromotionProblems()
		if (text == "" && len(all) > 0) || !strings.Contains(fmt.Sprint(all), text) {
			return fmt.Errorf("%s reports %v, want %q", key, all, text)
		}
		return nil
	}
}

func wantProblem(s *lab.Sites, key, text string) {
	s.T.Helper()
	s.Eventually(time.Minute, "the problems of promotions", hasProblem(s, key, text))
}

func uncopiedFiles(s *lab.Sites, key string) []string {
	files, err := filepath.Glob(filepath.Join(s.Nodes[key].Dir(), "uncopied-changes-*.json"))
	harness.Must(s.T, err)
	return files
}

func removeUncopied(s *lab.Sites, key string) {
	for _, file := range uncopiedFiles(s, key) {
		harness.Must(s.T, os.Remove(file))
	}
}

// wantUncopied checks the changes that a server has saved, such as "created token", and returns the text of the file.
func wantUncopied(s *lab.Sites, key string, want ...string) string {
	s.T.Helper()
	s.Eventually(time.Minute, "the changes are saved", func() error {
		c := s.Nodes[key].Store.State().Cluster()
		if len(c.Replica.Unsaved) > 0 || (c.Promotion != nil && c.Promotion.Unsaved) {
			return fmt.Errorf("%s has the unsaved kinds %v, and the promotion %+v", key, c.Replica.Unsaved, c.Promotion)
		}
		return nil
	})
	files := uncopiedFiles(s, key)
	if len(files) != min(len(want), 1) {
		s.T.Fatalf("%s has saved %v; want %v", key, files, want)
	}
	if len(want) == 0 {
		return ""
	}
	text, errRead := os.ReadFile(files[0])
	info, errStat := os.Stat(files[0])
	var file struct {
		Changes []struct{ Kind, Change string }
	}
	harness.Must(s.T, errRead, errStat, json.Unmarshal(text, &file))
	var got []string
	for _, c := range file.Changes {
		got = append(got, c.Change+" "+c.Kind)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) || info.Mode().Perm() != 0o600 {
		s.T.Fatalf("%s has saved %v with mode %v, want %v", key, got, info.Mode(), want)
	}
	wantProblem(s, key, files[0])
	return string(text)
}

func acceptAt(s *lab.Sites, key, datacenter, secret string) *rpc.AcceptDatacenterReply {
	s.T.Helper()
	return lab.Insist(s, key, rpc.AcceptDatacenter, &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: secret}, Name: datacenter})
}

// hasFailed looks at whether no running server has a server as a live member of the WAN pool.
func hasFailed(s *lab.Sites, key string) lab.Look {
	name := key + ".dc" + key[:1]
	return func() error {
		for _, n := range s.Running(true) {
			for _, m := range n.Pools.WAN().Members() {
				if m.Name == name && m.Status == gossip.StatusAlive {
					return fmt.Errorf("%s has %s as a live member", n.Key, name)
				}
			}
		}
		return nil
	}
}

// restartEmpty starts a failed server with an empty disk and its old files.
func restartEmpty(s *lab.Sites, key string) {
	s.T.Helper()
	s.Eventually(2*time.Minute, "gossip notices the failure", hasFailed(s, key))
	harness.Must(s.T, os.RemoveAll(s.Nodes[key].Dir()))
	s.Up(key)
}

// editPrimary restarts servers with another primary_datacenter.
func editPrimary(s *lab.Sites, keys, primary string) {
	s.T.Helper()
	for key := range strings.FieldsSeq(keys) {
		s.Nodes[key].Args = append(s.Nodes[key].Args, fmt.Sprintf("-hcl=primary_datacenter=%q", primary))
		harness.Must(s.T, s.Stop(s.Nodes[key]), s.Start(s.Nodes[key]))
	}
	s.Settle()
	s.AwaitReplication()
}

func TestPromoteAfterLoss(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 2c1 3s1", lab.Promotable, func(s *lab.Sites) {
		revoked, later := s.Manager("1s1", "revoked", false), s.Manager("1s1", "revoked by the new primary", false)
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("copied"))
		s.WantToken("2s1 3s1", later, true)
		wantEntries(s, "2s1 3s1", "copied")
		s.Sever("1", "")
		uncopied := s.Manager("1s1", "uncopied", false)
		s.Revoke("1s1", revoked)
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("uncopied"))
		s.Down("1s1")
		s.Mend("1", "")
		time.Sleep(2 * time.Minute) // the age that the dry run must show

		plan, err := s.TryPromote("2c1", rpc.PromoteRequest{Target: rpc.Target{Token: lab.RootToken}, DryRun: true})
		harness.Must(s.T, err)
		if c := plan.Copies[0]; plan.Promoted || plan.Handover || c.Count != 4 || c.Age < 2*time.Minute || c.Age > 3*time.Minute || c.AtLeast ||
			plan.Others[0].Answers || !plan.Others[1].Follows || plan.Others[1].Copies == nil {
			s.T.Errorf("dry run: %+v", plan)
		}
		if _, err := s.TryPromote("2c1", rpc.PromoteRequest{Target: rpc.Target{Token: lab.RootToken}, Handover: true}); err == nil {
			s.T.Error("a promotion that demands a handover succeeds without the primary")
		}
		s.WantPrimary("2s1 3s1", "dc1")
		s.PromoteWith("2c1", lab.RootToken)
		fresh := s.Manager("3s1", "fresh", false)
		s.Revoke("2c1", later)
		s.WantToken("2s1 3s1", fresh, true)
		s.WantPrimary("2c1", "dc2")

		s.Up("1s1")
		wantLeader(s, "1s1")
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("returned")) // it must learn before this write
		s.WantPrimary("1s1", "dc2")
		if text := wantUncopied(s, "1s1", "created config-entry", "created token", "deleted token"); !strings.Contains(text, uncopied.SecretID) {
			s.T.Errorf("the file lacks the secret of the token: %s", text)
		}
		s.WantToken("1s1 2s1 3s1", fresh, true)
		s.WantToken("1s1 2s1 3s1", uncopied, false)
		s.WantToken("1s1 2s1 3s1", later, false)
		wantEntries(s, "1s1 2s1 3s1", "copied returned")
		wantProblem(s, "2s1", "dc1 has saved changes that dc2 has never copied")
		acceptAt(s, "1s1", "dc2", lab.RootToken)
		wantProblem(s, "1s1", "")
		wantProblem(s, "2s1", "")

		s.Down("1s1", "2s1", "3s1")
		s.Up("1s1", "2s1", "3s1")
		s.WantToken("1s1 2s1 3s1", s.Manager("1s1", "after restarts", false), true)
		s.WantPrimary("1s1 2s1 3s1", "dc2")
		_, err = rpc.Call(s.T.Context(), s.Nodes["2s1"].Caller, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{})
		if !errors.Is(err, fault.Denied) {
			s.T.Errorf("bootstrap in the new primary: %v", err)
		}
	})
}

func TestPromoteHandsOverWithoutLoss(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", func(key string) string {
		return strings.Replace(lab.Promotable(key), "replication = true", "replication = "+fmt.Sprint(key[0] == '2'), 1)
	}, func(s *lab.Sites) {
		s.Distance("1", "2", 80*time.Millisecond)
		var wg sync.WaitGroup
		var acknowledged []string
		wg.Go(func() {
			for i := range 150 {
				name := fmt.Sprintf("e%03d", i)
				if _, err := rpc.Call(s.T.Context(), s.Nodes["1s1"].Caller, rpc.ConfigApply, s.Defaults(name)); err == nil {
					acknowledged = append(acknowledged, name)
				}
				time.Sleep(20 * time.Millisecond) // the pace of the writes
			}
		})
		time.Sleep(100 * time.Millisecond) // the handover begins amid the writes
		out := s.PromoteWith("2s1", lab.RootToken)
		wg.Wait()
		if !out.Handover || !out.Others[0].Follows || !out.Others[1].Follows || len(acknowledged) < 100 {
			s.T.Errorf("%d writes were acknowledged; %+v", len(acknowledged), out)
		}
		s.WantPrimary("1s1 3s1", "dc2") // dc3 has no tokens, and takes the word of dc1
		for _, name := range acknowledged {
			if _, e := s.Nodes["2s1"].Store.State().ConfigEntries().Get(nil, "service-defaults", name); e == nil {
				s.T.Errorf("the acknowledged entry %s is lost", name)
			}
		}
		wantUncopied(s, "1s1")

		if _, err := s.TryPromote("3s1", rpc.PromoteRequest{Target: rpc.Target{Token: lab.RootToken}}); !errors.Is(err, fault.Conflict) {
			s.T.Errorf("promotion without replicated tokens: %v", err)
		}
		if out := s.PromoteWith("1s1", lab.RootToken); !out.Handover {
			s.T.Errorf("the way back: %+v", out)
		}
		s.WantPrimary("1s1 2s1 3s1", "dc1")
		s.WantToken("1s1 2s1", s.Manager("3s1", "back", false), true)
		wantUncopied(s, "2s1")
	})
}

func TestPromoteOnBothSidesOfACut(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1 4s1", lab.Promotable, func(s *lab.Sites) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1 3s1 4s1", revoked, true)
		s.Down("1s1")
		s.Sever("2", "3")
		s.Sever("2", "4")
		s.PromoteWith("3s1", lab.RootToken)
		s.WantPrimary("4s1", "dc3")
		s.PromoteWith("2s1", lab.RootToken) // the later one wins
		won, lost := s.Manager("2s1", "won", false), s.Manager("4s1", "lost", false)
		s.Revoke("4s1", revoked)
		s.Mend("2", "4") // dc2 reaches dc3 only through dc4
		s.WantPrimary("2s1 3s1 4s1", "dc2")
		wantUncopied(s, "3s1", "created token", "deleted token")
		s.WantToken("2s1 3s1 4s1", won, true)
		s.WantToken("2s1 3s1 4s1", lost, false)
	})
}

// TestPromoteLoserSavesWhatItInherited has changes that only the loser of two promotions has copied from the former primary.
func TestPromoteLoserSavesWhatItInherited(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1 3s1", revoked, true)
		s.Sever("3", "")
		s.Revoke("1s1", revoked)
		s.PromoteWith("2s1", lab.RootToken)
		wantUncopied(s, "1s1")
		lab.Insist(s, "2s1", rpc.ConfigApply, s.Defaults("own"))
		s.PromoteWith("3s1", lab.RootToken)
		s.Mend("3", "")
		s.WantPrimary("1s1 2s1 3s1", "dc3")
		if text := wantUncopied(s, "2s1", "created config-entry", "deleted token"); strings.Count(text, `"Inherited": true`) != 1 {
			s.T.Errorf("the file does not mark exactly the revocation as inherited: %s", text)
		}
	})
}

func TestPromoteIsVerified(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		local, revoked := s.Manager("2s1", "local", true), s.Manager("1s1", "revoked", false)
		weak := lab.Insist(s, "1s1", rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: s.AsRoot(), Set: acl.Token{Description: "weak"}}).Token
		s.WantToken("2s1 3s1", weak, true)
		for _, token := range []*acl.Token{local, weak} {
			if _, err := s.TryPromote("2s1", rpc.PromoteRequest{Target: rpc.Target{Token: token.SecretID}}); !errors.Is(err, fault.Denied) {
				s.T.Errorf("promotion with the token %q: %v", token.Description, err)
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
					if out := lab.Insist(s, key, rpc.PromotionExchange, &rpc.ExchangeRequest{History: h}); out.Refusal != want || out.Primary != "dc1" {
						s.T.Errorf("%s answers %+v with %+v, want %s", key, h, out, want)
					}
				}
			}
		}
		s.Consistently(10*time.Second, "no datacenter has confirmed these", hasProblem(s, "1s1", ""))

		s.Sever("2", "")
		s.Revoke("1s1", revoked)
		s.WantToken("3s1", revoked, false)
		s.PromoteWith("2s1", revoked.SecretID)
		s.Mend("2", "")
		wantProblem(s, "1s1", "dc2 was promoted, and dc1 does not follow it: it has no valid global token")
		wantProblem(s, "3s1", "consul federation accept dc2")
		wantProblem(s, "2s1", "dc3 does not follow the promotion of dc2")
		s.WantPrimary("1s1 3s1", "dc1")

		s.PromoteWith("2s1", lab.RootToken)
		s.WantPrimary("1s1 2s1 3s1", "dc2")
		wantUncopied(s, "1s1", "deleted token")
		wantProblem(s, "3s1", "")
		if out, err := s.TryPromote("2s1", rpc.PromoteRequest{Target: rpc.Target{Token: lab.RootToken}}); err != nil || out.Needed || out.Promoted {
			s.T.Errorf("promotion of the primary: %+v, %v", out, err)
		}
	})
}

// TestWrongPromotionIsUndone checks that the primary can overrule a promotion, which then does not return with its token.
func TestWrongPromotionIsUndone(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		blocked := s.Manager("1s1", "blocked", false)
		s.WantToken("2s1 3s1", blocked, true)
		s.Sever("2", "")
		lab.Insist(s, "1s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: s.AsRoot().Target, Accessor: blocked.AccessorID})
		lab.Insist(s, "3s1", rpc.ACLBlock, &rpc.ACLBlockRequest{Target: s.AsRoot().Target, Accessor: blocked.AccessorID})
		s.PromoteWith("2s1", blocked.SecretID)
		lab.Insist(s, "2s1", rpc.ConfigApply, s.Defaults("wrong"))
		s.Mend("2", "")
		wantProblem(s, "1s1", "otherwise run in dc1: consul federation promote")
		s.PromoteWith("1s1", lab.RootToken)
		s.WantPrimary("1s1 2s1 3s1", "dc1")
		wantUncopied(s, "2s1", "created config-entry")
		if out := lab.Insist(s, "1s1", rpc.PromotionExchange, &rpc.ExchangeRequest{}); out.History.Last().Generation != 2 {
			s.T.Errorf("dc1 has the promotions %+v, which do not outrank the wrong one", out.History)
		}
	})
}

func TestSecondClusterIsNotPromoted(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		startClone(s, "2s1", lab.Spec{Key: "9s1", Flags: []string{"-retry-join-wan=1s1", `-hcl=primary_datacenter = "dc1"`}})
		s.Eventually(20*time.Second, "the clone is noticed", reports(s, "1s1 2s1 9s1", 1))
		if _, err := s.TryPromote("9s1", rpc.PromoteRequest{}); err == nil || !strings.Contains(err.Error(), "another cluster") {
			s.T.Errorf("the promotion of the clone: %v", err)
		}
		_, err := s.TryPromote("9s1", rpc.PromoteRequest{Force: true})
		harness.Must(s.T, err)
		s.Consistently(30*time.Second, "nobody follows the clone", s.HasPrimary("1s1 2s1", "dc1"))
		s.PromoteWith("2s1", "")
		s.WantPrimary("1s1 2s1", "dc2")
	})
}

// TestRestoreInSecondaryCopiesAgain checks that a snapshot does not bring back a revoked token for longer than a moment.
func TestRestoreInSecondaryCopiesAgain(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1", revoked, true)
		var before bytes.Buffer
		harness.Must(s.T, s.Nodes["2s1"].Store.Save(s.T.Context(), func(uint64) (io.Writer, error) { return &before, nil }))
		s.Revoke("1s1", revoked)
		s.WantToken("2s1", revoked, false)
		harness.Must(s.T, s.Nodes["2s1"].Store.Restore(s.T.Context(), &before))
		s.Eventually(2*time.Second, "after the restore", s.HasToken("2s1", revoked, false))
	})
}

func TestPromoteNeedsForceIfThePrimaryRefuses(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		policy := acl.Policy{Name: "branch", Rules: "acl = \"write\"\noperator = \"write\"", Datacenters: []string{"dc2"}}
		branch := s.TokenWith("1s1", policy)
		s.WantToken("2s1", branch, true)
		in := rpc.PromoteRequest{Target: rpc.Target{Token: branch.SecretID}}
		if _, err := s.TryPromote("2s1", in); err == nil || !strings.Contains(err.Error(), "dc1 answers and would not follow") {
			s.T.Fatalf("without force: %v", err)
		}
		in.Force = true
		if out, err := s.TryPromote("2s1", in); err != nil || !out.Promoted || out.Others[0].Follows {
			s.T.Fatalf("with force: %+v, %v", out, err)
		}
		wantProblem(s, "1s1", "lacks acl:write or operator:write there")
		s.WantPrimary("1s1", "dc1")
		operator := s.TokenWith("1s1", acl.Policy{Name: "operator", Rules: `operator = "write"`})
		accept := &rpc.AcceptDatacenterRequest{Target: rpc.Target{Token: operator.SecretID}, Name: "dc2"}
		if _, err := rpc.Call(s.T.Context(), s.Nodes["1s1"].Caller, rpc.AcceptDatacenter, accept); !errors.Is(err, fault.Denied) {
			s.T.Errorf("accepted without acl:write: %v", err)
		}
		if !acceptAt(s, "1s1", "dc2", lab.RootToken).Follows {
			s.T.Error("dc1 does not follow after the operator has accepted dc2")
		}
		s.WantPrimary("1s1", "dc2")
	})
}

// TestPromoteTwiceWhileASiteIsDown has a second promotion by a token that dc4 has never seen.
func TestPromoteTwiceWhileASiteIsDown(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1 4s1", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s1", "4s1")
		s.PromoteWith("2s1", lab.RootToken)
		second := s.Manager("2s1", "second", false)
		s.WantToken("3s1", second, true)
		s.PromoteWith("3s1", second.SecretID)
		s.Up("4s1")
		s.WantPrimary("2s1 3s1 4s1", "dc3")
		s.WantToken("4s1", second, true)
		wantProblem(s, "3s1", "")
	})
}

func TestPromoteAndRebuild(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		var before bytes.Buffer
		harness.Must(s.T, s.Nodes["2s1"].Store.Save(s.T.Context(), func(uint64) (io.Writer, error) { return &before, nil }))
		s.PromoteWith("2s1", lab.RootToken)
		harness.Must(s.T, s.Nodes["2s1"].Store.Restore(s.T.Context(), &before))
		if got := s.Nodes["2s1"].Primary(); got != "dc2" {
			s.T.Errorf("the primary is %s after the restore of an older snapshot", got)
		}
		kept := s.Manager("2s1", "kept", false)
		for _, key := range []string{"1s1", "3s1"} {
			s.Nodes[key].Args = append(s.Nodes[key].Args, "-retry-join-wan=2s1")
		}
		s.Down("1s1", "3s1")
		restartEmpty(s, "3s1") // it has nothing but its replication token
		s.WantPrimary("3s1", "dc2")
		restartEmpty(s, "1s1") // it has nothing but its initial token
		s.WantPrimary("1s1", "dc2")
		wantUncopied(s, "1s1")
		s.WantToken("1s1 2s1 3s1", kept, true)
	})
}

func TestPromoteAndEditFiles(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1 4s1", nil, func(s *lab.Sites) {
		editPrimary(s, "2s1 3s1", "dc1") // dc4 stays its own primary, and there are no ACLs
		lab.Insist(s, "4s1", rpc.ConfigApply, s.Defaults("apart"))
		if out := s.PromoteWith("2s1", ""); out.Others[2].Follows {
			s.T.Errorf("dc4 follows: %+v", out)
		}
		s.WantPrimary("1s1 2s1 3s1", "dc2")
		var want []string
		for _, primary := range []string{"dc2", "dc1", "dc3"} {
			editPrimary(s, "1s1 2s1 3s1", primary)
			s.WantPrimary("1s1 2s1 3s1", primary)
			name := fmt.Sprint("e", len(want))
			lab.Insist(s, "2s1", rpc.ConfigApply, s.Defaults(name))
			want = append(want, name)
			wantEntries(s, "1s1 2s1 3s1", strings.Join(want, " "))
		}
		s.PromoteWith("1s1", "")
		s.WantPrimary("1s1 2s1 3s1", "dc1")
		s.WantPrimary("4s1", "dc4")
		wantEntries(s, "4s1", "apart")
	})
}

func TestPromoteSurvivesElections(t *testing.T) {
	harness.Heavy(t)
	lab.WithPromotable(t, "1s1 2s1 2s2 2s3", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s1")
		s.PromoteWith("2s2", lab.RootToken)
		for _, key := range []string{"2s1", "2s2", "2s3"} {
			s.Down(key)
			s.Up(key)
			s.Settle()
			s.WantToken("2s1 2s2 2s3", s.Manager(key, "after the restart of "+key, false), true)
		}
		s.Up("1s1")
		s.WantPrimary("1s1 2s1 2s2 2s3", "dc2")
	})
}

// meshLeaf returns the chain of a new leaf, and the roots that its datacenter trusts.
func meshLeaf(s *lab.Sites, key string) ([]*x509.Certificate, ca.Roots) {
	s.T.Helper()
	roots := lab.Insist(s, key, rpc.CARoots, &rpc.CARootsRequest{Create: true}).Roots
	id := ca.ID{TrustDomain: roots.TrustDomain, Datacenter: "dc" + key[:1], Service: "web"}
	csr, _, err := ca.NewCSR(&x509.CertificateRequest{URIs: []*url.URL{id.URI()}}, "ec", 256)
	harness.Must(s.T, err)
	out := lab.Insist(s, key, rpc.CASign, &rpc.CASignRequest{Target: rpc.Target{Token: s.Token}, CSR: csr, Now: time.Now()})
	chain, err := ca.ParseChain(out.Chain)
	harness.Must(s.T, err)
	return chain, out.Roots
}

// wantRootOf waits until a promoted server has a root of its own, and each of the servers has made that its active root.
func wantRootOf(s *lab.Sites, primary, keys string) {
	s.T.Helper()
	active := func(key string) string {
		return lab.Insist(s, key, rpc.CARoots, &rpc.CARootsRequest{}).Roots.ActiveRootID
	}
	s.Eventually(45*time.Second, "the mesh moves to the root of "+primary, s.Each(keys, func(n *lab.Node) error {
		if s.Nodes[primary].Store.CA().RootKey == "" {
			return errors.New("its primary has no root key")
		}
		if got, want := active(n.Key), active(primary); got != want {
			return fmt.Errorf("its active root is %s, want %s", got, want)
		}
		return nil
	}))
	s.Settle(strings.Fields(keys)...)
}

// TestPromoteKeepsTheMesh checks that every leaf is valid under every list of roots, from before and after the promotion.
func TestPromoteKeepsTheMesh(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		chains, lists := map[string][]*x509.Certificate{}, map[string]ca.Roots{}
		collect := func(when, primary, keys string) {
			wantRootOf(s, primary, keys)
			for key := range strings.FieldsSeq(keys) {
				chains[when+" "+key], lists[when+" "+key] = meshLeaf(s, key)
			}
		}
		for _, key := range s.Order {
			chains["before "+key], lists["before "+key] = meshLeaf(s, key)
		}
		s.Settle()
		s.Down("1s1")
		s.PromoteWith("2s1", lab.RootToken)
		collect("after", "2s1", "2s1 3s1")
		s.Consistently(45*time.Second, "while dc1 is down", func() error {
			if old := lab.Insist(s, "2s1", rpc.CARoots, &rpc.CARootsRequest{}).Roots.Roots[0]; !old.RetireAt.IsZero() {
				return fmt.Errorf("the root that dc1 still uses retires at %v", old.RetireAt)
			}
			return nil
		})
		s.Up("1s1")
		collect("returned", "2s1", "1s1")
		s.PromoteWith("3s1", lab.RootToken)
		collect("again", "3s1", "1s1 2s1 3s1")
		for leaf, chain := range chains {
			for name, roots := range lists {
				if err := ca.Verify(chain, roots.CertPool(), time.Now()); err != nil {
					s.T.Errorf("the leaf %q under the roots %q: %v", leaf, name, err)
				}
			}
		}
		active := func(name string) string { return lists[name].ActiveRootID }
		if root := active("after 2s1"); root == active("before 1s1") || root != active("after 3s1") || root != active("returned 1s1") ||
			root == active("again 1s1") {
			s.T.Errorf("the datacenters have not moved to the root of each new primary")
		}
		if s.Nodes["1s1"].Store.CA().RootKey != "" {
			s.T.Error("the former primary keeps the key of its root")
		}
	})
}

// limitIntermediate gives a secondary an intermediate as release 0.2.0 signs it.
func limitIntermediate(s *lab.Sites, key string) {
	primary, next := s.Nodes["1s1"].Store.CA(), s.Nodes[key].Store.CA().Clone()
	root, errRoot := ca.ParseCert(primary.RootSigner().Cert)
	signer, errKey := tlsx.ParseKey([]byte(primary.RootKey))
	c, errCert := ca.ParseCert(next.Intermediate.Cert)
	harness.Must(s.T, errRoot, errKey, errCert)
	c.MaxPathLen, c.MaxPathLenZero = 0, true
	der, err := x509.CreateCertificate(rand.Reader, c, root, c.PublicKey, signer)
	harness.Must(s.T, err)
	next.Intermediate.Cert = ca.Encode(&x509.Certificate{Raw: der})
	harness.Must(s.T, s.Nodes[key].Store.WriteCA(s.T.Context(), next))
}

func TestPromoteWithIntermediateOfEarlierRelease(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		meshLeaf(s, "2s1")
		meshLeaf(s, "3s1")
		limitIntermediate(s, "3s1")
		s.Down("3s1")
		s.Up("3s1")
		s.Eventually(45*time.Second, "an upgraded secondary renews its intermediate", func() error {
			if chain, _ := meshLeaf(s, "3s1"); chain[1].MaxPathLenZero {
				return errors.New("the intermediate may not cross-sign")
			}
			return nil
		})
		s.AwaitReplication()

		s.Sever("1", "")
		limitIntermediate(s, "2s1")
		s.PromoteWith("2s1", lab.RootToken)
		wantRootOf(s, "2s1", "2s1 3s1")
		two, rootsOfTwo := meshLeaf(s, "2s1")
		three, rootsOfThree := meshLeaf(s, "3s1")
		harness.Must(s.T, ca.Verify(two, rootsOfThree.CertPool(), time.Now()), ca.Verify(three, rootsOfTwo.CertPool(), time.Now()))
		s.Consistently(45*time.Second, "after the promotion", func() error {
			roots := lab.Insist(s, "2s1", rpc.CARoots, &rpc.CARootsRequest{}).Roots.Roots
			warnings := s.Nodes["2s1"].Logs.FilterMessageSnippet("may not cross-sign").Len()
			if len(roots) != 2 || warnings != 1 {
				return fmt.Errorf("%d roots and %d warnings, want 2 and 1", len(roots), warnings)
			}
			return nil
		})
	})
}

// TestPromoteAndRebuildWithoutTheToken has a former primary and a secondary that cannot verify the promotion.
func TestPromoteAndRebuildWithoutTheToken(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", func(key string) string {
		return strings.Replace(lab.Promotable(key), "replication = true", "replication = "+fmt.Sprint(key[0] == '2'), 1)
	}, func(s *lab.Sites) {
		operator := s.Manager("1s1", "operator", false)
		s.WantToken("2s1", operator, true)
		s.Down("1s1")
		s.PromoteWith("2s1", operator.SecretID)
		wantProblem(s, "3s1", "without acl.enable_token_replication")
		acceptAt(s, "3s1", "dc2", lab.RootToken) // the token is cached
		s.WantPrimary("3s1", "dc2")

		restartEmpty(s, "1s1")
		wantProblem(s, "1s1", "run in dc1: consul federation accept dc2")
		wantProblem(s, "2s1", "dc1 does not follow")
		s.WantToken("2s1", operator, true)
		acceptAt(s, "1s1", "dc2", lab.RootToken)
		s.Nodes["1s1"].Args = append(s.Nodes["1s1"].Args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", lab.RootToken))
		harness.Must(s.T, s.Stop(s.Nodes["1s1"]), s.Start(s.Nodes["1s1"]))
		s.WantToken("1s1", operator, true)
		wantProblem(s, "2s1", "")
	})
}

func TestReplicationResumesSoon(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s1")
		time.Sleep(5 * time.Minute) // the backoff reaches its limit
		s.Up("1s1")
		token := s.Manager("1s1", "after the outage", false)
		s.Eventually(8*time.Second, "the primary is back", s.HasToken("2s1", token, true))
	})
}
