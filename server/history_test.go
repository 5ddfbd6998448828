package server_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/history"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// TestChangesNameTheirTokens writes with several tokens at once, so that log entries share transactions.
func TestChangesNameTheirTokens(t *testing.T) {
	m := newMatrix(t)
	writer := policy(t, m, "writer", `key_prefix "" { policy = "write" }`)
	want, secret := map[string]string{}, ""
	var wg sync.WaitGroup
	for i := range 8 {
		in := &rpc.ACLTokenSetRequest{ACLWrite: writing(master), Set: acl.Token{Policies: []acl.Link{{ID: writer.ID}}}}
		token := do(t, m, rpc.ACLTokenSet, in).Token
		secret = token.SecretID
		for j := range 16 {
			key := fmt.Sprint(i, "/", j)
			want[key] = token.AccessorID
			wg.Go(func() {
				in := &rpc.KeyApplyRequest{Target: rpc.Target{Token: token.SecretID}}
				in.Verb, in.Key = kv.Set, key
				if _, err := rpc.Call(t.Context(), m, rpc.KeyApply, in); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	for _, reader := range []string{secret, master} {
		changes := do(t, m, rpc.HistoryList, &rpc.HistoryRequest{ReadOptions: asking(reader), Kind: history.Key, Last: time.Hour}).Changes
		if len(changes) != len(want) {
			t.Errorf("%d changes", len(changes))
		}
		for _, c := range changes {
			if reader == master && c.Accessor != want[c.Name] || reader != master && c.Accessor != "" {
				t.Errorf("with acl:read %t, %s was made by %q", reader == master, c.Name, c.Accessor)
			}
		}
	}
}

func TestChangesOfACLsNameTheirTokens(t *testing.T) {
	m := newMatrix(t)
	admin := m.token("admin", `acl = "write"`)
	want := do(t, m, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: asking(admin)}).Token.AccessorID
	check := func(kind history.Kind, verb string) {
		t.Helper()
		c := do(t, m, rpc.HistoryList, &rpc.HistoryRequest{ReadOptions: asking(master), Kind: kind, Last: time.Hour}).Changes[0]
		if c.Verb != verb || c.Accessor != want {
			t.Errorf("a %s was %s by %q; want %s by %q", kind, c.Verb, c.Accessor, verb, want)
		}
	}
	do(t, m, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: writing(admin), Set: acl.Policy{Name: "new"}})
	check(history.Policy, history.Created)
	token := do(t, m, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: writing(admin)}).Token
	check(history.Token, history.Created)
	do(t, m, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: writing(admin), ID: token.AccessorID})
	check(history.Token, history.Deleted)
}
