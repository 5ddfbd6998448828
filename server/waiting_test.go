package server_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/model/kv"
	"consul.internal/rpc"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// TestRestoreWakesQueries checks that blocking queries return after a restore, although the
// restored records have old indexes.
func TestRestoreWakesQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, st := servertest.Open(t, true, time.Second)
		set := func(value string) {
			servertest.Do(t, s, rpc.KeyApply, &rpc.KeyApplyRequest{KeyOp: kv.KeyOp{Verb: kv.Set, Key: "k", Value: []byte(value)}})
		}
		set("old")
		var archive bytes.Buffer
		if err := st.Save(t.Context(), func(uint64) (io.Writer, error) { return &archive, nil }); err != nil {
			t.Fatal(err)
		}
		set("new")
		read := func(index uint64) *rpc.EntriesReply {
			return servertest.Do(t, s, rpc.KeyGet, &rpc.KeyGetRequest{Key: "k", ReadOptions: rpc.ReadOptions{MinIndex: index}})
		}
		at := read(0).Index
		answers := make(chan *rpc.EntriesReply, 1)
		go func() { answers <- read(at) }()
		synctest.Wait()
		if err := st.Restore(t.Context(), &archive); err != nil {
			t.Fatal(err)
		}
		out := <-answers
		if out.NotModified || string(out.Entries[0].Value) != "old" || out.Index <= at {
			t.Errorf("blocked: %+v after index %d", out, at)
		}
		if late := read(at); late.NotModified || string(late.Entries[0].Value) != "old" {
			t.Errorf("asked after the restore: %+v", late)
		}
		if again := read(out.Index); !again.NotModified {
			t.Errorf("asked with the new index: %+v", again)
		}
	})
}

// TestRightsWakeQueries checks that a blocking query returns when the rights of its token
// change, and not when those of others do.
func TestRightsWakeQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.OpenWithACLs(t, func(*backend.Config) {})
		p := servertest.Policy(t, s, "mine", `key_prefix "a/" { policy = "read" }`)
		others := servertest.Policy(t, s, "others", `key_prefix "a/" { policy = "read" }`)
		token := servertest.Do(t, s, rpc.ACLTokenSet,
			&rpc.ACLTokenSetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{Name: "mine"}}}}).Token.SecretID
		for _, key := range []string{"a/1", "b/1"} {
			servertest.Do(t, s, rpc.KeyApply, &rpc.KeyApplyRequest{Target: servertest.By(servertest.Master), KeyOp: kv.KeyOp{Verb: kv.Set, Key: key}})
		}
		read := func(index uint64) *rpc.EntriesReply {
			in := &rpc.KeyListRequest{ReadOptions: servertest.Asking(token)}
			in.MinIndex = index
			return servertest.Do(t, s, rpc.KeyList, in)
		}
		answers := make(chan *rpc.EntriesReply, 1)
		at := read(0).Index
		go func() { answers <- read(at) }()
		synctest.Wait()
		change := func(p *acl.Policy) {
			set := acl.Policy{ID: p.ID, Name: p.Name, Rules: `key_prefix "" { policy = "read" }`}
			servertest.Do(t, s, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: servertest.Writing(servertest.Master), Set: set})
			synctest.Wait()
		}
		change(others)
		if len(answers) > 0 {
			t.Errorf("another token's rights woke it: %+v", <-answers)
		}
		change(p)
		if out := <-answers; out.NotModified || len(out.Entries) != 2 {
			t.Errorf("blocked while its rights changed: %+v", out)
		}
	})
}
