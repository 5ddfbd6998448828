package federation_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/kv"
	"consul.internal/model/promotion"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// These tests check that replication never destroys the last copy of an object, and that revocations wait for no other kind.

const (
	promoterRules = "acl = \"write\"\noperator = \"write\"\n"
	serviceRules  = `service_prefix "" { policy = "read" intentions = "read" }` + "\n"
)

// oneOfEach is what a datacenter saves when it loses the objects of CreateEachKind.
func oneOfEach() []string {
	return []string{"created config-entry", "created dns-zone", "created policy", "created role", "created token", "created tsig-key"}
}

// kindsNamed returns the kinds of which a server has the object that CreateEachKind made with the name.
func kindsNamed(s *lab.Sites, key, name string) (kinds []string) {
	st := s.Nodes[key].Store.State()
	policy := st.ACLs(nil).PolicyNamed(name)
	_, tokens := st.ACLs(nil).Tokens()
	_, entry := st.ConfigEntries().Get(nil, "service-defaults", name)
	_, zone := st.Zone(nil, name+".example.")
	for kind, has := range map[promotion.Kind]bool{
		promotion.Policy: policy != nil, promotion.Role: st.ACLs(nil).RoleNamed(name) != nil, promotion.ConfigEntry: entry != nil,
		promotion.Zone: zone != nil, promotion.TSIGKey: st.TSIGKey(name+".") != nil,
		promotion.Token: slices.ContainsFunc(tokens, func(t *acl.Token) bool {
			return len(t.Policies) == 1 && (t.Policies[0].Name == name || (policy != nil && t.Policies[0].ID == policy.ID))
		}),
	} {
		if has {
			kinds = append(kinds, "created "+string(kind))
		}
	}
	slices.Sort(kinds)
	return kinds
}

// hasEachKind looks at whether the servers have all objects that CreateEachKind made with the name, or none of them.
func hasEachKind(s *lab.Sites, keys, name string, all bool) lab.Look {
	var want []string
	if all {
		want = oneOfEach()
	}
	return s.Each(keys, func(n *lab.Node) error {
		if got := kindsNamed(s, n.Key, name); !slices.Equal(got, want) {
			return fmt.Errorf("of %q, it has %v, want %v", name, got, want)
		}
		return nil
	})
}

func wantEachKind(s *lab.Sites, keys, name string, all bool) {
	s.T.Helper()
	s.Eventually(2*time.Minute, "each kind replicates", hasEachKind(s, keys, name, all))
}

// wantZone waits until the servers have the zone and the TSIG key that CreateZone made with the name.
func wantZone(s *lab.Sites, keys, name string) {
	s.T.Helper()
	s.Eventually(5*time.Second, "the zone replicates", s.Each(keys, func(n *lab.Node) error {
		if got := kindsNamed(s, n.Key, name); !slices.Equal(got, []string{"created dns-zone", "created tsig-key"}) {
			return fmt.Errorf("of %q, it has %v, want a zone and a key", name, got)
		}
		return nil
	}))
}

func replicationStopped(s *lab.Sites, keys string) lab.Look {
	return s.Each(keys, func(n *lab.Node) error {
		if !n.Operations.Replicator.ReplicationStopped() {
			return errors.New("it goes on copying from its primary")
		}
		return nil
	})
}

// wantLeader waits until a server leads its datacenter.
func wantLeader(s *lab.Sites, key string) {
	s.T.Helper()
	s.Eventually(lab.Recovery, "an election", func() error {
		if !s.Nodes[key].Store.IsLeader() {
			return fmt.Errorf("%s does not lead", key)
		}
		return nil
	})
}

// wantSaved checks that a server has saved and reported all objects of CreateEachKind, with their secrets and records.
func wantSaved(s *lab.Sites, key string, secrets []string, more ...string) {
	s.T.Helper()
	text := wantUncopied(s, key, slices.Sorted(slices.Values(append(oneOfEach(), more...)))...)
	for _, part := range append(secrets, "10.0.0.1") {
		if !strings.Contains(text, part) {
			s.T.Errorf("the file of %s lacks %q: %s", key, part, text)
		}
	}
}

// replicateWith restarts a server with another replication token in its files.
func replicateWith(s *lab.Sites, key, secret string) {
	s.T.Helper()
	s.Nodes[key].Args = append(s.Nodes[key].Args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", secret))
	harness.Must(s.T, s.Stop(s.Nodes[key]), s.Start(s.Nodes[key]))
	wantLeader(s, key)
	s.Eventually(10*time.Second, "the server rejoins", allAlive(s))
}

func restore(s *lab.Sites, key, archive string) {
	s.T.Helper()
	f, err := os.Open(archive)
	harness.Must(s.T, err)
	wantLeader(s, key)
	harness.Must(s.T, s.Nodes[key].Store.Restore(s.T.Context(), f), f.Close())
}

func wantRefusedPromotion(s *lab.Sites, key, text string) {
	s.T.Helper()
	for _, dryRun := range []bool{true, false} {
		_, err := s.TryPromote(key, rpc.PromoteRequest{Target: s.AsRoot().Target, DryRun: dryRun})
		if !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), text) {
			s.T.Fatalf("promotion of %s (dry run: %t): %v, want %q", key, dryRun, err, text)
		}
	}
}

// TestEachKindIsKept takes an object of every kind through replication, a handover, a promotion after a loss, a restore and
// a migration.
func TestEachKindIsKept(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1 4s1", lab.Promotable, func(s *lab.Sites) {
		s.CreateEachKind("1s1", "first")
		wantEachKind(s, "1s1 2s1 3s1 4s1", "first", true)

		s.Down("4s1") // its copies only lag after the handover, so it saves nothing
		changed := s.Defaults("first")
		changed.Put.Meta = map[string]string{"changed": "yes"}
		lab.Insist(s, "1s1", rpc.ConfigApply, changed)
		s.PromoteWith("2s1", lab.RootToken)
		s.Up("4s1")
		s.WantPrimary("1s1 3s1 4s1", "dc2")
		wantEachKind(s, "1s1 2s1 3s1 4s1", "first", true)
		for _, key := range []string{"1s1", "3s1", "4s1"} {
			wantUncopied(s, key)
		}

		s.Sever("3", "")
		secrets := s.CreateEachKind("2s1", "second")
		wantEachKind(s, "1s1 4s1", "second", true)
		s.Down("2s1")
		s.Mend("3", "")
		s.PromoteWith("3s1", lab.RootToken)
		s.Up("2s1")
		wantEachKind(s, "1s1 2s1 3s1 4s1", "second", false)
		for _, key := range []string{"1s1", "2s1", "4s1"} {
			wantSaved(s, key, secrets)
			wantProblem(s, "3s1", "dc"+key[:1]+" has saved changes")
			acceptAt(s, key, "dc3", lab.RootToken)
			wantProblem(s, key, "")
			removeUncopied(s, key)
		}

		archive := s.Archive("3s1")
		secrets = s.CreateEachKind("3s1", "third")
		wantEachKind(s, "1s1 2s1 4s1", "third", true)
		s.Down("3s1")
		s.Nodes["3s1"].Args = append(s.Nodes["3s1"].Args, "-restore="+archive)
		restartEmpty(s, "3s1")
		wantEachKind(s, "1s1 2s1 3s1 4s1", "third", false)
		wantEachKind(s, "1s1 2s1 3s1 4s1", "first", true)
		for _, key := range []string{"1s1", "2s1", "4s1"} {
			wantSaved(s, key, secrets)
		}

		wantMigrated(s, "3s1", "first")
	})
}

func TestAcceptSavesEachKind(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		secrets := s.CreateEachKind("1s1", "kept")
		wantEachKind(s, "2s1", "kept", true)
		s.Down("1s1")
		restartEmpty(s, "1s1")
		s.Eventually(time.Minute, "the primary is empty", replicationStopped(s, "2s1"))
		acceptAt(s, "2s1", "dc1", lab.RootToken)
		wantEachKind(s, "2s1", "kept", false)
		wantSaved(s, "2s1", secrets, "created token") // the initial management token has a new accessor ID
	})
}

// withEmptyPromoted runs test when the promoted dc2 has returned with an empty disk, and with files that name dc1 as the primary.
// Its replication token has the given rules; without rules it has none. The test gets a snapshot of dc2.
func withEmptyPromoted(t *testing.T, rules string, test func(s *lab.Sites, archive string)) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		s.CreateEachKind("1s1", "kept")
		secret := "00000000-1111-2222-3333-444444444444"
		if rules != "" {
			secret = s.TokenWith("1s1", acl.Policy{Name: "replication", Rules: rules}).SecretID
		}
		s.PromoteWith("2s1", lab.RootToken)
		s.CreateEachKind("2s1", "later")
		wantEachKind(s, "1s1 3s1", "later", true)
		archive := s.Archive("2s1")
		s.Down("2s1")
		s.Nodes["2s1"].Args = append(s.Nodes["2s1"].Args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", secret))
		restartEmpty(s, "2s1")
		s.Consistently(3*time.Minute, "the copies stay", hasEachKind(s, "1s1 3s1", "kept", true), hasEachKind(s, "1s1 3s1", "later", true))
		test(s, archive)
		s.CreateEachKind("3s1", "new")
		for _, name := range []string{"kept", "later", "new"} {
			wantEachKind(s, "1s1 2s1 3s1", name, true)
		}
		for _, key := range []string{"1s1", "2s1", "3s1"} {
			wantProblem(s, key, "")
		}
	})
}

func wantLostData(s *lab.Sites) {
	s.T.Helper()
	s.WantPrimary("2s1", "dc1")
	for _, key := range []string{"1s1", "2s1", "3s1"} {
		wantProblem(s, key, "dc2 was promoted and has lost its data")
	}
	s.Now("dc2 has lost its data", replicationStopped(s, "1s1 3s1"))
}

func TestEmptyPromotedIsRestored(t *testing.T) {
	withEmptyPromoted(t, "", func(s *lab.Sites, archive string) {
		wantLostData(s)
		accept := &rpc.AcceptDatacenterRequest{Target: s.AsRoot().Target, Name: "dc2"}
		if _, err := rpc.Call(s.T.Context(), s.Nodes["1s1"].Caller, rpc.AcceptDatacenter, accept); !errors.Is(err, fault.Conflict) {
			s.T.Errorf("accepting a datacenter that is no primary: %v", err)
		}
		lab.Insist(s, "2s1", rpc.ACLPermitted, &rpc.ACLPermittedRequest{Target: s.AsRoot().Target, Resource: acl.ACL, Access: acl.Write})
		restore(s, "2s1", archive)
	})
}

func TestEmptyPromotedWithSomeCopiesIsReplaced(t *testing.T) {
	withEmptyPromoted(t, promoterRules+serviceRules, func(s *lab.Sites, _ string) {
		wantLostData(s)
		s.Down("2s1") // what it has copied must not count as its data after a restart either
		s.Up("2s1")
		s.Consistently(time.Minute, "after a restart", s.HasPrimary("2s1", "dc1"), replicationStopped(s, "1s1 3s1"))
		wantLostData(s)
		replicateWith(s, "2s1", "00000000-1111-2222-3333-444444444444")
		s.PromoteWith("1s1", lab.RootToken)
		s.WantPrimary("1s1 2s1 3s1", "dc1")
		replicateWith(s, "2s1", lab.RootToken)
	})
}

// TestEmptyPromotedUndoesNoRevocation has a promoted datacenter that returns empty together with its outdated former primary.
func TestEmptyPromotedUndoesNoRevocation(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1 3s1", revoked, true)
		s.Down("1s1")
		s.PromoteWith("2s1", lab.RootToken)
		s.Revoke("2s1", revoked)
		s.CreateEachKind("2s1", "later")
		wantEachKind(s, "3s1", "later", true)
		s.Down("2s1")
		s.Sever("3", "")
		s.Up("1s1")
		restartEmpty(s, "2s1")
		s.WantToken("2s1", revoked, true)
		s.Mend("3", "")
		s.Consistently(3*time.Minute, "the revocation stays", s.HasToken("3s1", revoked, false))
		wantProblem(s, "3s1", "dc2 was promoted and has lost its data")
		used := &rpc.ACLPermittedRequest{Target: rpc.Target{Token: revoked.SecretID}, Resource: acl.ACL, Access: acl.Write}
		if _, err := rpc.Call(s.T.Context(), s.Nodes["3s1"].Caller, rpc.ACLPermitted, used); !errors.Is(err, fault.Denied) {
			s.T.Errorf("the revoked token in dc3: %v", err)
		}
		if out := s.PromoteWith("3s1", lab.RootToken); out.Handover {
			s.T.Errorf("dc2 has handed over its outdated copies: %+v", out)
		}
		s.WantToken("1s1 2s1 3s1", revoked, false)
		wantEachKind(s, "1s1 2s1 3s1", "later", true)
	})
}

// TestRebuiltFormerPrimarySavesRecords writes a record with an index that the lost cluster has used, and that the new primary has copied.
func TestRebuiltFormerPrimarySavesRecords(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		set := func(record string) {
			lab.Insist(s, "2s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: s.AsRoot().Target, Zone: "first.example.",
				Changes: []dnszone.Change{zones.Change(s.T, "set "+record)}})
		}
		for range 2 { // the zone's indexes stay above those of dc2's log, also after a restore there
			restore(s, "1s1", s.Archive("1s1"))
		}
		s.CreateZone("1s1", "first")
		s.PromoteWith("2s1", lab.RootToken)
		archive := s.Archive("2s1")
		for i := range 10 {
			set(fmt.Sprintf("busy.first.example. A 10.0.1.%d", i))
		}
		s.AwaitReplication()
		s.Down("2s1")
		s.PromoteWith("1s1", lab.RootToken)
		s.Sever("1", "2")
		s.Nodes["2s1"].Args = append(s.Nodes["2s1"].Args, "-restore="+archive)
		restartEmpty(s, "2s1")
		set("late.first.example. A 10.0.2.1")
		s.Mend("1", "2")
		s.WantPrimary("2s1", "dc1")
		if text := wantUncopied(s, "2s1", "changed "+string(promotion.Zone)); !strings.Contains(text, "10.0.2.1") {
			s.T.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestPrimaryWithEarlierDisk(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		primary := s.Nodes["1s1"]
		s.CreateZone("1s1", "first")
		earlier := filepath.Join(s.T.TempDir(), "disk")
		harness.Must(s.T, s.Stop(primary), os.CopyFS(earlier, os.DirFS(primary.Dir())), s.Start(primary))
		for range 20 { // the primary must not reach its former index by restarting
			lab.Insist(s, "1s1", rpc.KeyApply, &rpc.KeyApplyRequest{Target: s.AsRoot().Target, KeyOp: kv.KeyOp{Verb: kv.Set, Key: "k"}})
		}
		secrets := s.CreateEachKind("1s1", "later")
		wantEachKind(s, "2s1", "later", true)
		harness.Must(s.T, s.Stop(primary), os.RemoveAll(primary.Dir()), os.Rename(earlier, primary.Dir()), s.Start(primary))
		wantEachKind(s, "2s1", "later", false)
		wantSaved(s, "2s1", secrets)
	})
}

func TestPlannedSwitchesRaiseNoAlarm(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		revoked := s.Manager("1s1", "revoked", false)
		s.WantToken("2s1 3s1", revoked, true)
		s.Sever("3", "")
		s.PromoteWith("2s1", lab.RootToken)
		s.Revoke("2s1", revoked)
		s.PromoteWith("1s1", lab.RootToken)
		s.Mend("3", "")
		s.WantToken("3s1", revoked, false)
		wantUncopied(s, "3s1")
	})
}

// TestInterruptedHandoverCompletes has a former primary that has followed and then died. The new one hears that from dc3.
func TestInterruptedHandoverCompletes(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		s.CreateEachKind("1s1", "kept")
		wantEachKind(s, "2s1 3s1", "kept", true)
		root := s.Nodes["1s1"].Store.State().ACLs(nil).TokenBySecret(lab.RootToken)
		data := s.Nodes["1s1"].Store.State().Cluster().DataID()
		p := promotion.Promotion{Generation: 1, Datacenter: "dc2", Replaces: []string{"dc1"}, DataID: data, Accessor: root.AccessorID,
			Cluster: s.Nodes["2s1"].Store.ClusterID()}
		p.Proof = p.Sign(lab.RootToken)
		s.Down("2s1")
		lab.Insist(s, "1s1", rpc.PromotionExchange, &rpc.ExchangeRequest{History: promotion.History{p}})
		s.WantPrimary("3s1", "dc2")
		s.Down("1s1")
		s.Up("2s1")
		s.WantPrimary("2s1", "dc2")
		s.CreateEachKind("3s1", "new")
		wantEachKind(s, "2s1 3s1", "new", true)
		wantEachKind(s, "2s1 3s1", "kept", true)
	})
}

// withoutZoneRight runs test when dc1 and dc3 have a zone that the replication token of dc2 may not read.
func withoutZoneRight(t *testing.T, keys string, test func(s *lab.Sites, policy acl.Policy)) {
	lab.WithPromotable(t, keys, lab.Promotable, func(s *lab.Sites) {
		token := s.TokenWith("1s1", acl.Policy{Name: "replication", Rules: promoterRules + serviceRules})
		replicateWith(s, "2s1", token.SecretID)
		s.AwaitReplication()
		s.CreateZone("1s1", "corp")
		s.Settle()
		test(s, *s.Nodes["1s1"].Store.State().ACLs(nil).PolicyNamed("replication"))
	})
}

// TestPromotedBackWithoutZones promotes dc1 again before it has copied dc2's zones. Its own indexes are above those of dc2's writes.
func TestPromotedBackWithoutZones(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		set := func(key, record string) {
			lab.Insist(s, key, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: s.AsRoot().Target, Zone: "corp.example.",
				Changes: []dnszone.Change{zones.Change(s.T, "set "+record)}})
		}
		s.CreateZone("1s1", "corp")
		promoter := s.TokenWith("1s1", acl.Policy{Name: "promoter", Rules: promoterRules}) // it may read no zone
		s.WantToken("2s1", promoter, true)
		wantZone(s, "2s1", "corp")
		s.Settle()
		s.Sever("1", "2")
		for i := range 100 {
			set("1s1", fmt.Sprintf("busy.corp.example. A 10.0.1.%d", i))
		}
		s.PromoteWith("2s1", promoter.SecretID)
		set("2s1", "late.corp.example. A 10.0.2.1")
		s.Mend("1", "2")
		s.WantPrimary("1s1", "dc2")
		s.Down("2s1")
		_, err := s.TryPromote("1s1", rpc.PromoteRequest{Target: s.AsRoot().Target, Force: true})
		harness.Must(s.T, err)
		s.Up("2s1")
		s.WantPrimary("2s1", "dc1")
		if text := wantUncopied(s, "2s1", "changed "+string(promotion.Zone)); !strings.Contains(text, "10.0.2.1") {
			s.T.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestPromotionWithoutAKindNeedsForce(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1 3s1", func(s *lab.Sites, _ acl.Policy) {
		s.Down("1s1")
		wantRefusedPromotion(s, "2s1", "it has never copied the DNS zones of dc3")
		s.Down("2s1", "3s1")
		s.Up("2s1")
		wantLeader(s, "2s1")
		wantRefusedPromotion(s, "2s1", "it has never copied the DNS zones,")
		s.Up("3s1")
		_, err := s.TryPromote("2s1", rpc.PromoteRequest{Target: s.AsRoot().Target, Force: true})
		harness.Must(s.T, err)
		s.WantPrimary("3s1", "dc2")
		s.WantToken("3s1", s.Manager("2s1", "new", false), true)
		if text := wantUncopied(s, "3s1", "created dns-zone"); !strings.Contains(text, "10.0.0.1") {
			s.T.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestHandoverWithoutAKind(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1", func(s *lab.Sites, policy acl.Policy) {
		wantRefusedPromotion(s, "2s1", `it needs dns_zone ""`)
		policy.Rules += `dns_zone "" { policy = "read" }`
		lab.Insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.AsRoot(), Set: policy})
		if out := s.PromoteWith("2s1", lab.RootToken); !out.Handover {
			s.T.Errorf("promotion = %+v, want a handover", out)
		}
		wantUncopied(s, "1s1")
	})
}

// TestPromotionAsksOthersForKinds has a datacenter that was cut off before the first zone, and cannot know what it lacks.
func TestPromotionAsksOthersForKinds(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 3s1", lab.Promotable, func(s *lab.Sites) {
		s.Sever("2", "")
		s.CreateZone("1s1", "corp")
		wantZone(s, "3s1", "corp")
		s.Down("1s1")
		s.Mend("2", "")
		s.Settle()
		wantRefusedPromotion(s, "2s1", "the DNS zones of dc3, the TSIG keys of dc3")
		s.PromoteWith("3s1", lab.RootToken)
	})
}

func TestFormerPrimaryRevokesWithoutOtherRights(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1", lab.Promotable, func(s *lab.Sites) {
		key := s.CreateZone("1s1", "corp")
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("copied"))
		revoked, promoter := s.Manager("1s1", "revoked", false), s.TokenWith("1s1", acl.Policy{Name: "promoter", Rules: promoterRules})
		s.WantToken("2s1", promoter, true)
		wantZone(s, "2s1", "corp")
		s.Settle()
		s.Sever("1", "")
		s.Manager("1s1", "uncopied", false)
		lab.Insist(s, "1s1", rpc.ConfigApply, s.Defaults("uncopied"))
		out := s.PromoteWith("2s1", promoter.SecretID)
		if want := "the token lacks service:read, intention:read, dns_zone:read"; !strings.Contains(fmt.Sprint(out.Warnings), want) {
			s.T.Errorf("the warnings are %q, want %q", out.Warnings, want)
		}
		s.Mend("1", "")
		s.WantPrimary("1s1", "dc2")
		s.Revoke("2s1", revoked)
		lab.Insist(s, "2s1", rpc.TSIGDelete, &rpc.TSIGRequest{Target: s.AsRoot().Target, Key: *key})
		s.WantToken("1s1", revoked, false)
		s.Eventually(time.Minute, "the TSIG key is deleted", func() error {
			if s.Nodes["1s1"].Store.State().TSIGKey(key.Name) != nil {
				return errors.New("the former primary keeps it")
			}
			return nil
		})
		wantEntries(s, "1s1", "copied uncopied")
		wantProblem(s, "1s1", "were never copied and are undone (1,")

		later := s.Manager("2s1", "later", false)
		s.WantToken("1s1", later, true)
		s.Down("1s1")
		s.Revoke("2s1", later) // after its restart, dc1 must not take this token for one of its own
		s.Up("1s1")
		removeUncopied(s, "1s1")
		replicateWith(s, "1s1", lab.RootToken)
		wantEntries(s, "1s1", "copied")
		wantUncopied(s, "1s1", "created config-entry")
	})
}
