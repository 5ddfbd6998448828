package server_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/memory"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// TestTransactionErrors checks that a failed transaction returns the errors of all failed
// operations, and that results leave out what the token may not read.
func TestTransactionErrors(t *testing.T) {
	s, st := servertest.OpenWithACLs(t, func(c *backend.Config) {})
	servertest.Policy(t, s, "a", `key_prefix "a/" { policy = "write" }`)
	token := servertest.Do(t, s, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{Name: "a"}}},
	}).Token.SecretID
	key := func(verb kv.Verb, name string) kv.Op { return kv.Op{KV: &kv.KeyOp{Verb: verb, Key: name}} }
	servertest.Do(t, s, rpc.TxnApply, &rpc.TxnRequest{Target: servertest.By(servertest.Master), Ops: []kv.Op{key(kv.Set, "hidden"), key(kv.Set, "a/there")}})
	for name, tt := range map[string]struct {
		ops     []kv.Op
		failed  []int
		results int
	}{
		"state":                    {[]kv.Op{key(kv.Set, "a/1"), key(kv.Get, "a/none"), key(kv.CheckNotExists, "a/there")}, []int{1, 2}, 0},
		"verb and state":           {[]kv.Op{key("jump", "a/1"), key(kv.Set, "a/1"), key(kv.Get, "a/none")}, []int{0, 2}, 0},
		"rights, state and key":    {[]kv.Op{key(kv.Set, "hidden"), key(kv.Get, "a/none"), key(kv.Set, "a/1"), key(kv.Set, "")}, []int{0, 1, 3}, 0},
		"a condition on hidden":    {[]kv.Op{key(kv.Set, "a/1"), key(kv.CheckNotExists, "hidden")}, []int{1}, 0},
		"a hidden key":             {[]kv.Op{key(kv.Set, "a/1"), key(kv.Get, "hidden")}, nil, 1},
		"hidden or not there":      {[]kv.Op{key(kv.Set, "a/1"), key(kv.Get, "hidden, not there")}, nil, 1},
		"read: a hidden key":       {[]kv.Op{key(kv.Get, "a/there"), key(kv.Get, "hidden")}, nil, 1},
		"read: only hidden":        {[]kv.Op{key(kv.Get, "hidden"), key(kv.Get, "hidden, not there")}, []int{0, 1}, 0},
		"read: verb and state":     {[]kv.Op{key("jump", "a/1"), key(kv.Get, "a/none")}, []int{0, 1}, 0},
		"read: hidden and missing": {[]kv.Op{key(kv.Get, "hidden"), key(kv.Get, "a/none")}, []int{1}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			before := st.State().Index()
			var out *rpc.TxnReply
			if changes := slices.ContainsFunc(tt.ops, func(o kv.Op) bool { return o.Changes() }); changes {
				out = servertest.Do(t, s, rpc.TxnApply, &rpc.TxnRequest{Target: servertest.By(token), Ops: tt.ops})
			} else {
				out = servertest.Do(t, s, rpc.TxnRead, &rpc.TxnReadRequest{ReadOptions: servertest.Asking(token), Ops: tt.ops})
			}
			var failed []int
			for _, e := range out.Errors {
				failed = append(failed, e.OpIndex)
			}
			if !slices.Equal(failed, tt.failed) || len(out.Results) != tt.results {
				t.Errorf("errors %v, %d results; want %v and %d", out.Errors, len(out.Results), tt.failed, tt.results)
			}
			if len(failed) > 0 && st.State().Index() != before {
				t.Error("a transaction that failed changed the state")
			}
		})
	}
}

// TestQueryOfNoSession checks that a query that is bound to an unknown session is refused.
func TestQueryOfNoSession(t *testing.T) {
	s, st := servertest.Open(t, true, time.Second)
	servertest.Do(t, s, rpc.CatalogRegister, servertest.Register("web", 80))
	session := servertest.Do(t, s, rpc.SessionCreate, &rpc.SessionCreateRequest{Session: kv.Session{Node: "n1"}}).ID
	q := &query.Query{Name: "q", Session: session, Service: query.Service{Service: "web"}}
	q.ID = servertest.Do(t, s, rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryCreate, Query: q}).ID
	servertest.Do(t, s, rpc.SessionDestroy, &rpc.SessionRequest{ID: session})
	other := *q
	other.ID = ""
	servertest.Denied(t, s, rpc.QueryApply, &rpc.QueryApplyRequest{Op: rpc.QueryCreate, Query: &other}, fault.Invalid, "invalid session")
	if _, all := st.State().Queries().List(nil); len(all) != 0 {
		t.Errorf("left: %+v", all)
	}
}

// TestLargeTreesAreDeletedInBatches checks that no log entry deletes more than a batch of keys,
// so that other writes do not wait long.
func TestLargeTreesAreDeletedInBatches(t *testing.T) {
	s, st := servertest.Open(t, true, time.Minute)
	fill := func(n int) {
		for from := 0; from < n; from += 500 {
			var ops []kv.Op
			for i := from; i < min(from+500, n); i++ {
				ops = append(ops, kv.Op{KV: &kv.KeyOp{Verb: kv.Set, Key: fmt.Sprintf("app/%05d", i)}})
			}
			if _, err := st.Transact(t.Context(), ops); err != nil {
				t.Fatal(err)
			}
		}
	}
	servertest.Do(t, s, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: kv.KeyOp{Verb: kv.Set, Key: "apple"}})
	for _, tt := range []struct{ keys, entries int }{{0, 1}, {500, 1}, {5000, 10}} {
		fill(tt.keys)
		before := st.Index()
		if out := servertest.Do(t, s, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: kv.KeyOp{Verb: kv.DeleteTree, Key: "app/"}}); !out.Done {
			t.Errorf("%d keys: not done", tt.keys)
		}
		if n := st.Index() - before; n != uint64(tt.entries) {
			t.Errorf("%d keys: deleted by %d entries, want %d", tt.keys, n, tt.entries)
		}
		if _, left := st.State().Keys().Names(nil, "", ""); !slices.Equal(left, []string{"apple"}) {
			t.Errorf("%d keys: left are %d", tt.keys, len(left))
		}
	}
}

// TestLargeNodesAreDeregisteredInBatches checks that the services of a large node are
// deregistered in several log entries.
func TestLargeNodesAreDeregisteredInBatches(t *testing.T) {
	s, st := servertest.Open(t, true, time.Minute)
	for _, tt := range []struct{ services, entries int }{{1, 1}, {256, 1}, {600, 345}} {
		var ops []kv.Op
		for i := range tt.services - 1 { // and the one of register
			ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.Set, Node: "n1", Service: catalog.Service{ID: fmt.Sprint(i), Name: "web"}}})
		}
		servertest.Do(t, s, rpc.CatalogRegister, servertest.Register("web", 80))
		if len(ops) > 0 {
			if _, err := st.Transact(t.Context(), ops); err != nil {
				t.Fatal(err)
			}
		}
		before := st.Index()
		servertest.Do(t, s, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "n1"}})
		if n := st.Index() - before; n != uint64(tt.entries) {
			t.Errorf("%d services: deregistered by %d entries, want %d", tt.services, n, tt.entries)
		}
		if _, ok := st.State().Node("n1"); ok {
			t.Errorf("%d services: the node is still there", tt.services)
		}
	}
}

// TestTransactionCannotMultiplyKeys asks for all keys many times, with and without the right to read them.
func TestTransactionCannotMultiplyKeys(t *testing.T) {
	s, _ := servertest.OpenWithACLs(t, func(c *backend.Config) {})
	var sets []kv.Op
	for i := range 100 {
		sets = append(sets, kv.Op{KV: &kv.KeyOp{Verb: kv.Set, Key: fmt.Sprint(i)}})
	}
	servertest.Do(t, s, rpc.TxnApply, &rpc.TxnRequest{Target: servertest.By(servertest.Master), Ops: sets})
	account := memory.NewReplies(memory.Plan{LargestReply: 1 << 20}).NewAccount(t.Context(), 0)
	defer account.Close()
	for _, n := range []int{1, kv.MaxOps - 1} {
		trees := slices.Repeat([]kv.Op{{KV: &kv.KeyOp{Verb: kv.GetTree}}}, n)
		errs := map[string]error{}
		for name, token := range map[string]string{"a read": servertest.Master, "a read without a token": ""} {
			_, errs[name] = rpc.Call(account, s, rpc.TxnRead, &rpc.TxnReadRequest{ReadOptions: rpc.ReadOptions{Target: servertest.By(token)}, Ops: trees})
		}
		_, errs["a write"] = rpc.Call(account, s, rpc.TxnApply, &rpc.TxnRequest{Target: servertest.By(servertest.Master), Ops: append(trees, sets[0])})
		for name, err := range errs {
			if refused := errors.Is(err, fault.TooLarge); refused != (n > 1) || (err != nil && !refused) {
				t.Errorf("%s of %d trees: %v; want a refusal only for many", name, n, err)
			}
		}
	}
}

// TestTransactionBeyondAnOldCallerChangesNothing goes with rpc.TxnRequest.MaxReply.
func TestTransactionBeyondAnOldCallerChangesNothing(t *testing.T) {
	s, st := servertest.Open(t, true, 20*time.Second)
	servertest.Do(t, s, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: kv.KeyOp{Verb: kv.Set, Key: "queue/1", Value: make([]byte, 5000)}})
	take := []kv.Op{{KV: &kv.KeyOp{Verb: kv.GetTree, Key: "queue/"}}, {KV: &kv.KeyOp{Verb: kv.DeleteTree, Key: "queue/"}}}
	for _, c := range []struct{ most, left int }{{5000, 1}, {5200, 0}} {
		_, err := rpc.Call(t.Context(), s, rpc.TxnApply, &rpc.TxnRequest{Ops: take, MaxReply: c.most})
		if left := st.State().Keys().Count(); left != c.left || errors.Is(err, fault.TooLarge) != (c.left > 0) {
			t.Errorf("taking 5,000 bytes with a limit of %d: %v, and %d keys are left; want %d", c.most, err, left, c.left)
		}
	}
}
