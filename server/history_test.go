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
	"consul.internal/test/servertest"
)

// TestChangesNameTheirTokens writes with several tokens at once, so that log entries share transactions.
func TestChangesNameTheirTokens(t *testing.T) {
	m := newMatrix(t)
	writer := servertest.Policy(t, m, "writer", `key_prefix "" { policy = "write" }`)
	want, secret := map[string]string{}, ""
	var wg sync.WaitGroup
	for i := range 8 {
		in := &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{ID: writer.ID}}}}
		token := servertest.Do(t, m, rpc.ACLTokenSet, in).Token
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
	for _, reader := range []string{secret, servertest.Master} {
		changes := servertest.Do(t, m, rpc.HistoryList, &rpc.HistoryRequest{ReadOptions: servertest.Asking(reader), Kind: history.Key, Last: time.Hour}).Changes
		if len(changes) != len(want) {
			t.Errorf("%d changes", len(changes))
		}
		for _, c := range changes {
			if (reader == servertest.Master && c.Accessor != want[c.Name]) || (reader != servertest.Master && c.Accessor != "") {
				t.Errorf("with acl:read %t, %s was made by %q", reader == servertest.Master, c.Name, c.Accessor)
			}
		}
	}
}

func TestChangesOfACLsNameTheirTokens(t *testing.T) {
	m := newMatrix(t)
	admin := m.token("admin", `acl = "write"`)
	want := servertest.Do(t, m, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: servertest.Asking(admin)}).Token.AccessorID
	check := func(kind history.Kind, verb string) {
		t.Helper()
		c := servertest.Do(t, m, rpc.HistoryList, &rpc.HistoryRequest{ReadOptions: servertest.Asking(servertest.Master), Kind: kind, Last: time.Hour}).Changes[0]
		if c.Verb != verb || c.Accessor != want {
			t.Errorf("a %s was %s by %q; want %s by %q", kind, c.Verb, c.Accessor, verb, want)
		}
	}
	servertest.Do(t, m, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(admin), Set: acl.Policy{Name: "new"}})
	check(history.Policy, history.Created)
	token := servertest.Do(t, m, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(admin)}).Token
	check(history.Token, history.Created)
	servertest.Do(t, m, rpc.ACLTokenDelete, &rpc.ACLDeleteRequest{ACLWrite: servertest.Writing(admin), ID: token.AccessorID})
	check(history.Token, history.Deleted)
}
