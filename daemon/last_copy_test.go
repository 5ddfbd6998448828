package daemon_test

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
	"consul.internal/test/zones"
)

// These tests check that replication never destroys the last copy of an object, and that revocations wait for no other kind.

const (
	promoterRules = "acl = \"write\"\noperator = \"write\"\n"
	serviceRules  = `service_prefix "" { policy = "read" intentions = "read" }` + "\n"
)

// oneOfEach is what a datacenter saves when it loses the objects of createEachKind.
func oneOfEach() []string {
	return []string{"created config-entry", "created dns-zone", "created policy", "created role", "created token", "created tsig-key"}
}

// createEachKind creates an object of every kind that secondaries copy, and returns the secrets of the token and the TSIG key.
func (s *sites) createEachKind(key, name string) (secrets []string) {
	s.t.Helper()
	token := s.tokenWith(key, acl.Policy{Name: name})
	insist(s, key, rpc.ACLRoleSet, &rpc.ACLRoleSetRequest{ACLWrite: s.asRoot(), Set: acl.Role{Name: name}})
	insist(s, key, rpc.ConfigApply, s.defaults(name))
	return []string{token.SecretID, s.createZone(key, name).Secret}
}

// createZone creates the zone NAME.example with a record, and returns its TSIG key.
func (s *sites) createZone(key, name string) *dnszone.TSIGKey {
	s.t.Helper()
	zone, root := name+".example.", s.asRoot().Target
	insist(s, key, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: root, Zone: zone, Create: true,
		Changes: []dnszone.Change{zones.Change(s.t, "set www."+zone+" A 10.0.0.1")}})
	return insist(s, key, rpc.TSIGCreate, &rpc.TSIGRequest{Target: root, Key: dnszone.TSIGKey{Name: name, Zone: zone}}).Key
}

// kindsNamed returns the kinds of which a server has the object that createEachKind made with the name.
func (s *sites) kindsNamed(key, name string) (kinds []string) {
	st := s.nodes[key].d.Store().State()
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

// wantEachKind waits until the servers have all objects that createEachKind made with the name, or none of them.
func (s *sites) wantEachKind(keys, name string, all bool) {
	s.t.Helper()
	var want []string
	if all {
		want = oneOfEach()
	}
	for key := range strings.FieldsSeq(keys) {
		if !s.await(2*time.Minute, func() bool { return slices.Equal(s.kindsNamed(key, name), want) }) {
			s.t.Fatalf("of %q, %s has %v, want %v", name, key, s.kindsNamed(key, name), want)
		}
	}
}

// wantSaved checks that a server has saved and reported all objects of createEachKind, with their secrets and records.
func (s *sites) wantSaved(key string, secrets []string, more ...string) {
	s.t.Helper()
	text := s.wantUncopied(key, slices.Sorted(slices.Values(append(oneOfEach(), more...)))...)
	for _, part := range append(secrets, "10.0.0.1") {
		if !strings.Contains(text, part) {
			s.t.Errorf("the file of %s lacks %q: %s", key, part, text)
		}
	}
}

// replicateWith restarts a server with another replication token in its files.
func (s *sites) replicateWith(key, secret string) {
	s.t.Helper()
	s.nodes[key].args = append(s.nodes[key].args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", secret))
	mustSucceed(s.t, s.stop(s.nodes[key]), s.start(s.nodes[key]))
	time.Sleep(10 * time.Second)
}

func (s *sites) restore(key, archive string) {
	s.t.Helper()
	f, err := os.Open(archive)
	mustSucceed(s.t, err)
	s.await(time.Minute, s.nodes[key].d.Store().IsLeader)
	mustSucceed(s.t, s.nodes[key].d.Store().Restore(s.t.Context(), f), f.Close())
}

func (s *sites) wantRefusedPromotion(key, text string) {
	s.t.Helper()
	for _, dryRun := range []bool{true, false} {
		_, err := s.tryPromote(key, rpc.PromoteRequest{Target: s.asRoot().Target, DryRun: dryRun})
		if !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), text) {
			s.t.Fatalf("promotion of %s (dry run: %t): %v, want %q", key, dryRun, err, text)
		}
	}
}

// TestEachKindIsKept takes an object of every kind through replication, a handover, a promotion after a loss, a restore and
// a migration.
func TestEachKindIsKept(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1 4s1", promotable, func(s *sites) {
		s.createEachKind("1s1", "first")
		s.wantEachKind("1s1 2s1 3s1 4s1", "first", true)

		s.down("4s1") // its copies only lag after the handover, so it saves nothing
		changed := s.defaults("first")
		changed.Put.Meta = map[string]string{"changed": "yes"}
		insist(s, "1s1", rpc.ConfigApply, changed)
		s.promoteWith("2s1", rootToken)
		s.up("4s1")
		s.wantPrimary("1s1 3s1 4s1", "dc2")
		s.wantEachKind("1s1 2s1 3s1 4s1", "first", true)
		for _, key := range []string{"1s1", "3s1", "4s1"} {
			s.wantUncopied(key)
		}

		s.sever("3", "")
		secrets := s.createEachKind("2s1", "second")
		s.wantEachKind("1s1 4s1", "second", true)
		s.down("2s1")
		s.mend("3", "")
		s.promoteWith("3s1", rootToken)
		s.up("2s1")
		s.wantEachKind("1s1 2s1 3s1 4s1", "second", false)
		for _, key := range []string{"1s1", "2s1", "4s1"} {
			s.wantSaved(key, secrets)
			s.wantProblem("3s1", "dc"+key[:1]+" has saved changes")
			s.acceptAt(key, "dc3", rootToken)
			s.wantProblem(key, "")
			s.removeUncopied(key)
		}

		archive := s.archive("3s1")
		secrets = s.createEachKind("3s1", "third")
		s.wantEachKind("1s1 2s1 4s1", "third", true)
		s.down("3s1")
		s.nodes["3s1"].args = append(s.nodes["3s1"].args, "-restore="+archive)
		s.rebuild("3s1")
		s.wantEachKind("1s1 2s1 3s1 4s1", "third", false)
		s.wantEachKind("1s1 2s1 3s1 4s1", "first", true)
		for _, key := range []string{"1s1", "2s1", "4s1"} {
			s.wantSaved(key, secrets)
		}

		s.wantMigrated("3s1", "first")
	})
}

func TestAcceptSavesEachKind(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		secrets := s.createEachKind("1s1", "kept")
		s.wantEachKind("2s1", "kept", true)
		s.down("1s1")
		s.rebuild("1s1")
		s.await(time.Minute, s.nodes["2s1"].d.ReplicationStopped)
		s.acceptAt("2s1", "dc1", rootToken)
		s.wantEachKind("2s1", "kept", false)
		s.wantSaved("2s1", secrets, "created token") // the initial management token has a new accessor ID
	})
}

// withEmptyPromoted runs test when the promoted dc2 has returned with an empty disk, and with files that name dc1 as the primary.
// Its replication token has the given rules; without rules it has none. The test gets a snapshot of dc2.
func withEmptyPromoted(t *testing.T, rules string, test func(s *sites, archive string)) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		s.createEachKind("1s1", "kept")
		secret := "00000000-1111-2222-3333-444444444444"
		if rules != "" {
			secret = s.tokenWith("1s1", acl.Policy{Name: "replication", Rules: rules}).SecretID
		}
		s.promoteWith("2s1", rootToken)
		s.createEachKind("2s1", "later")
		s.wantEachKind("1s1 3s1", "later", true)
		archive := s.archive("2s1")
		s.down("2s1")
		s.nodes["2s1"].args = append(s.nodes["2s1"].args, fmt.Sprintf("-hcl=acl { tokens { replication = %q } }", secret))
		s.rebuild("2s1")
		time.Sleep(3 * time.Minute)
		s.wantEachKind("1s1 3s1", "kept", true)
		s.wantEachKind("1s1 3s1", "later", true)
		test(s, archive)
		s.createEachKind("3s1", "new")
		for _, name := range []string{"kept", "later", "new"} {
			s.wantEachKind("1s1 2s1 3s1", name, true)
		}
		for _, key := range []string{"1s1", "2s1", "3s1"} {
			s.wantProblem(key, "")
		}
	})
}

func (s *sites) wantLostData() {
	s.t.Helper()
	s.wantPrimary("2s1", "dc1")
	for _, key := range []string{"1s1", "2s1", "3s1"} {
		s.wantProblem(key, "dc2 was promoted and has lost its data")
	}
	if !s.nodes["1s1"].d.ReplicationStopped() || !s.nodes["3s1"].d.ReplicationStopped() {
		s.t.Error("a secondary goes on copying from dc2")
	}
}

func TestEmptyPromotedIsRestored(t *testing.T) {
	withEmptyPromoted(t, "", func(s *sites, archive string) {
		s.wantLostData()
		accept := &rpc.AcceptDatacenterRequest{Target: s.asRoot().Target, Name: "dc2"}
		if _, err := rpc.Call(s.t.Context(), s.nodes["1s1"].d.Caller(), rpc.AcceptDatacenter, accept); !errors.Is(err, fault.Conflict) {
			s.t.Errorf("accepting a datacenter that is no primary: %v", err)
		}
		insist(s, "2s1", rpc.ACLPermitted, &rpc.ACLPermittedRequest{Target: s.asRoot().Target, Resource: acl.ACL, Access: acl.Write})
		s.restore("2s1", archive)
	})
}

func TestEmptyPromotedWithSomeCopiesIsReplaced(t *testing.T) {
	withEmptyPromoted(t, promoterRules+serviceRules, func(s *sites, _ string) {
		s.wantLostData()
		s.down("2s1") // what it has copied must not count as its data after a restart either
		s.up("2s1")
		time.Sleep(time.Minute)
		s.wantLostData()
		s.replicateWith("2s1", "00000000-1111-2222-3333-444444444444")
		s.promoteWith("1s1", rootToken)
		s.wantPrimary("1s1 2s1 3s1", "dc1")
		s.replicateWith("2s1", rootToken)
	})
}

// TestEmptyPromotedUndoesNoRevocation has a promoted datacenter that returns empty together with its outdated former primary.
func TestEmptyPromotedUndoesNoRevocation(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		revoked := s.manager("1s1", "revoked", false)
		s.wantToken("2s1 3s1", revoked, true)
		s.down("1s1")
		s.promoteWith("2s1", rootToken)
		s.revoke("2s1", revoked)
		s.createEachKind("2s1", "later")
		s.wantEachKind("3s1", "later", true)
		s.down("2s1")
		s.sever("3", "")
		s.up("1s1")
		s.rebuild("2s1")
		s.wantToken("2s1", revoked, true)
		s.mend("3", "")
		time.Sleep(3 * time.Minute)
		s.wantProblem("3s1", "dc2 was promoted and has lost its data")
		used := &rpc.ACLPermittedRequest{Target: rpc.Target{Token: revoked.SecretID}, Resource: acl.ACL, Access: acl.Write}
		if _, err := rpc.Call(s.t.Context(), s.nodes["3s1"].d.Caller(), rpc.ACLPermitted, used); !errors.Is(err, fault.Denied) {
			s.t.Errorf("the revoked token in dc3: %v", err)
		}
		if out := s.promoteWith("3s1", rootToken); out.Handover {
			s.t.Errorf("dc2 has handed over its outdated copies: %+v", out)
		}
		s.wantToken("1s1 2s1 3s1", revoked, false)
		s.wantEachKind("1s1 2s1 3s1", "later", true)
	})
}

// TestRebuiltFormerPrimarySavesRecords writes a record with an index that the lost cluster has used, and that the new primary has copied.
func TestRebuiltFormerPrimarySavesRecords(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		set := func(record string) {
			insist(s, "2s1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: s.asRoot().Target, Zone: "first.example.",
				Changes: []dnszone.Change{zones.Change(s.t, "set "+record)}})
		}
		for range 2 { // the zone's indexes stay above those of dc2's log, also after a restore there
			s.restore("1s1", s.archive("1s1"))
		}
		s.createZone("1s1", "first")
		s.promoteWith("2s1", rootToken)
		archive := s.archive("2s1")
		for i := range 10 {
			set(fmt.Sprintf("busy.first.example. A 10.0.1.%d", i))
		}
		time.Sleep(time.Minute)
		s.down("2s1")
		s.promoteWith("1s1", rootToken)
		s.sever("1", "2")
		s.nodes["2s1"].args = append(s.nodes["2s1"].args, "-restore="+archive)
		s.rebuild("2s1")
		set("late.first.example. A 10.0.2.1")
		s.mend("1", "2")
		s.wantPrimary("2s1", "dc1")
		if text := s.wantUncopied("2s1", "changed "+string(promotion.Zone)); !strings.Contains(text, "10.0.2.1") {
			s.t.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestPrimaryWithEarlierDisk(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		primary := s.nodes["1s1"]
		s.createZone("1s1", "first")
		earlier := filepath.Join(s.t.TempDir(), "disk")
		mustSucceed(s.t, s.stop(primary), os.CopyFS(earlier, os.DirFS(primary.dir)), s.start(primary))
		for range 20 { // the primary must not reach its former index by restarting
			insist(s, "1s1", rpc.KeyApply, &rpc.KeyApplyRequest{Target: s.asRoot().Target, KeyOp: kv.KeyOp{Verb: kv.Set, Key: "k"}})
		}
		secrets := s.createEachKind("1s1", "later")
		s.wantEachKind("2s1", "later", true)
		mustSucceed(s.t, s.stop(primary), os.RemoveAll(primary.dir), os.Rename(earlier, primary.dir), s.start(primary))
		s.wantEachKind("2s1", "later", false)
		s.wantSaved("2s1", secrets)
	})
}

func TestPlannedSwitchesRaiseNoAlarm(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		revoked := s.manager("1s1", "revoked", false)
		s.wantToken("2s1 3s1", revoked, true)
		s.sever("3", "")
		s.promoteWith("2s1", rootToken)
		s.revoke("2s1", revoked)
		s.promoteWith("1s1", rootToken)
		s.mend("3", "")
		s.wantToken("3s1", revoked, false)
		s.wantUncopied("3s1")
	})
}

// TestInterruptedHandoverCompletes has a former primary that has followed and then died. The new one hears that from dc3.
func TestInterruptedHandoverCompletes(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		s.createEachKind("1s1", "kept")
		s.wantEachKind("2s1 3s1", "kept", true)
		root := s.nodes["1s1"].d.Store().State().ACLs(nil).TokenBySecret(rootToken)
		data := s.nodes["1s1"].d.Store().State().Cluster().DataID()
		p := promotion.Promotion{Generation: 1, Datacenter: "dc2", Replaces: []string{"dc1"}, DataID: data, Accessor: root.AccessorID,
			Cluster: s.nodes["2s1"].d.Store().ClusterID()}
		p.Proof = p.Sign(rootToken)
		s.down("2s1")
		insist(s, "1s1", rpc.PromotionExchange, &rpc.ExchangeRequest{History: promotion.History{p}})
		s.wantPrimary("3s1", "dc2")
		s.down("1s1")
		s.up("2s1")
		s.wantPrimary("2s1", "dc2")
		s.createEachKind("3s1", "new")
		s.wantEachKind("2s1 3s1", "new", true)
		s.wantEachKind("2s1 3s1", "kept", true)
	})
}

// withoutZoneRight runs test when dc1 and dc3 have a zone that the replication token of dc2 may not read.
func withoutZoneRight(t *testing.T, keys string, test func(s *sites, policy acl.Policy)) {
	withPromotable(t, keys, promotable, func(s *sites) {
		token := s.tokenWith("1s1", acl.Policy{Name: "replication", Rules: promoterRules + serviceRules})
		s.replicateWith("2s1", token.SecretID)
		s.createZone("1s1", "corp")
		time.Sleep(5 * time.Second)
		test(s, *s.nodes["1s1"].d.Store().State().ACLs(nil).PolicyNamed("replication"))
	})
}

// TestPromotedBackWithoutZones promotes dc1 again before it has copied dc2's zones. Its own indexes are above those of dc2's writes.
func TestPromotedBackWithoutZones(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		set := func(key, record string) {
			insist(s, key, rpc.ZoneApply, &rpc.ZoneApplyRequest{Target: s.asRoot().Target, Zone: "corp.example.",
				Changes: []dnszone.Change{zones.Change(s.t, "set "+record)}})
		}
		s.createZone("1s1", "corp")
		promoter := s.tokenWith("1s1", acl.Policy{Name: "promoter", Rules: promoterRules}) // it may read no zone
		s.wantToken("2s1", promoter, true)
		<-time.After(5 * time.Second)
		s.sever("1", "2")
		for i := range 100 {
			set("1s1", fmt.Sprintf("busy.corp.example. A 10.0.1.%d", i))
		}
		s.promoteWith("2s1", promoter.SecretID)
		set("2s1", "late.corp.example. A 10.0.2.1")
		s.mend("1", "2")
		s.wantPrimary("1s1", "dc2")
		s.down("2s1")
		_, err := s.tryPromote("1s1", rpc.PromoteRequest{Target: s.asRoot().Target, Force: true})
		mustSucceed(s.t, err)
		s.up("2s1")
		s.wantPrimary("2s1", "dc1")
		if text := s.wantUncopied("2s1", "changed "+string(promotion.Zone)); !strings.Contains(text, "10.0.2.1") {
			s.t.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestPromotionWithoutAKindNeedsForce(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1 3s1", func(s *sites, _ acl.Policy) {
		s.down("1s1")
		s.wantRefusedPromotion("2s1", "it has never copied the DNS zones of dc3")
		s.down("2s1", "3s1")
		s.up("2s1")
		s.await(time.Minute, s.nodes["2s1"].d.Store().IsLeader)
		s.wantRefusedPromotion("2s1", "it has never copied the DNS zones,")
		s.up("3s1")
		_, err := s.tryPromote("2s1", rpc.PromoteRequest{Target: s.asRoot().Target, Force: true})
		mustSucceed(s.t, err)
		s.wantPrimary("3s1", "dc2")
		s.wantToken("3s1", s.manager("2s1", "new", false), true)
		if text := s.wantUncopied("3s1", "created dns-zone"); !strings.Contains(text, "10.0.0.1") {
			s.t.Errorf("the file lacks the record: %s", text)
		}
	})
}

func TestHandoverWithoutAKind(t *testing.T) {
	withoutZoneRight(t, "1s1 2s1", func(s *sites, policy acl.Policy) {
		s.wantRefusedPromotion("2s1", `it needs dns_zone ""`)
		policy.Rules += `dns_zone "" { policy = "read" }`
		insist(s, "1s1", rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: s.asRoot(), Set: policy})
		if out := s.promoteWith("2s1", rootToken); !out.Handover {
			s.t.Errorf("promotion = %+v, want a handover", out)
		}
		s.wantUncopied("1s1")
	})
}

// TestPromotionAsksOthersForKinds has a datacenter that was cut off before the first zone, and cannot know what it lacks.
func TestPromotionAsksOthersForKinds(t *testing.T) {
	withPromotable(t, "1s1 2s1 3s1", promotable, func(s *sites) {
		s.sever("2", "")
		s.createZone("1s1", "corp")
		time.Sleep(5 * time.Second)
		s.down("1s1")
		s.mend("2", "")
		time.Sleep(time.Minute)
		s.wantRefusedPromotion("2s1", "the DNS zones of dc3, the TSIG keys of dc3")
		s.promoteWith("3s1", rootToken)
	})
}

func TestFormerPrimaryRevokesWithoutOtherRights(t *testing.T) {
	withPromotable(t, "1s1 2s1", promotable, func(s *sites) {
		key := s.createZone("1s1", "corp")
		insist(s, "1s1", rpc.ConfigApply, s.defaults("copied"))
		revoked, promoter := s.manager("1s1", "revoked", false), s.tokenWith("1s1", acl.Policy{Name: "promoter", Rules: promoterRules})
		s.wantToken("2s1", promoter, true)
		time.Sleep(5 * time.Second)
		s.sever("1", "")
		s.manager("1s1", "uncopied", false)
		insist(s, "1s1", rpc.ConfigApply, s.defaults("uncopied"))
		out := s.promoteWith("2s1", promoter.SecretID)
		if want := "the token lacks service:read, intention:read, dns_zone:read"; !strings.Contains(fmt.Sprint(out.Warnings), want) {
			s.t.Errorf("the warnings are %q, want %q", out.Warnings, want)
		}
		s.mend("1", "")
		s.wantPrimary("1s1", "dc2")
		s.revoke("2s1", revoked)
		insist(s, "2s1", rpc.TSIGDelete, &rpc.TSIGRequest{Target: s.asRoot().Target, Key: *key})
		s.wantToken("1s1", revoked, false)
		if !s.await(time.Minute, func() bool { return s.nodes["1s1"].d.Store().State().TSIGKey(key.Name) == nil }) {
			s.t.Error("the former primary keeps the deleted TSIG key")
		}
		s.wantEntries("1s1", "copied uncopied")
		s.wantProblem("1s1", "were never copied and are undone (1,")

		later := s.manager("2s1", "later", false)
		s.wantToken("1s1", later, true)
		s.down("1s1")
		s.revoke("2s1", later) // after its restart, dc1 must not take this token for one of its own
		s.up("1s1")
		s.removeUncopied("1s1")
		s.replicateWith("1s1", rootToken)
		s.wantEntries("1s1", "copied")
		s.wantUncopied("1s1", "created config-entry")
	})
}
