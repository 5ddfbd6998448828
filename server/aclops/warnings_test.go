package aclops_test

import (
	"fmt"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/store/fsm"
	"consul.internal/test/servertest"
)

func TestConfigEntryWarnings(t *testing.T) {
	s := servertest.OpenPrimary(t, servertest.Master)
	write := func(text string) *rpc.ConfigApplyRequest {
		return &rpc.ConfigApplyRequest{Target: servertest.By(servertest.Master), Put: servertest.Entry(t, text)}
	}
	out := servertest.Do(t, s, rpc.ConfigApply, write(`{"Kind":"service-resolver","Name":"web","Failover":{"*":{"Datacenters":["dc2","dc9"]}}}`))
	if len(out.Warnings) != 1 || !strings.Contains(string(out.Warnings[0]), `unknown datacenter "dc9"`) {
		t.Errorf("warnings %q", out.Warnings)
	}
	misspelled := write(`{"Kind":"service-defaults","Name":"db","Protocol":"htpp"}`)
	servertest.Denied(t, s, rpc.ConfigApply, misspelled, fault.Invalid, "invalid value for protocol")
	// The log of an earlier release and replication apply the command without the handler.
	if done, err := store.ChangeConfig(t.Context(), s.St, &fsm.ChangeConfig{Put: misspelled.Put}); !done || err != nil {
		t.Errorf("a stored entry is not applied: %v, %v", done, err)
	}
}

func TestDoubtfulRuleWarns(t *testing.T) {
	s := servertest.OpenPrimary(t, servertest.Master)
	set := acl.Policy{Name: "p", Rules: `key "shop/secret/*" { policy = "deny" }`}
	out := servertest.Do(t, s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set})
	if len(out.Warnings) != 1 || !strings.Contains(string(out.Warnings[0]), `key_prefix "shop/secret/"`) {
		t.Errorf("warnings %q, want one that advises key_prefix", out.Warnings)
	}
}

func TestLenientRules(t *testing.T) {
	s := servertest.OpenPrimary(t, servertest.Master)
	const rules = `operator = "Read" namespace "other" { acl = "write" }`
	in := &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Policy{Name: "p", Rules: rules}}
	out := servertest.Do(t, s, rpc.ACLPolicySet, in)
	if out.Policy.Rules != rules || !strings.Contains(fmt.Sprint(out.Warnings), `policy "p": rules:1:19: "namespace" has no effect`) {
		t.Errorf("rules %q, warnings %q", out.Policy.Rules, out.Warnings)
	}
	set := acl.Token{Policies: []acl.Link{{ID: out.Policy.ID}}}
	secret := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set}).Token.SecretID
	servertest.Denied(t, s, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: servertest.Asking(secret)}, fault.Denied, "Permission denied")
}
