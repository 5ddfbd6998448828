package fsm

import (
	"bytes"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/capability"
	"consul.internal/model/kv"
	"consul.internal/store/state"
)

// TestPlainCommands checks that every command on keys can be decoded, because Encode does not
// verify that for plain commands.
func TestPlainCommands(t *testing.T) {
	f := newFSM(t, state.New(nil))
	all := string([]byte{0, 0xff, 0xfe, 'a', 0xc3, 0x28, '\n'})
	for _, op := range []*kv.KeyOp{
		{Verb: kv.Set, Key: "k", Value: []byte("v")},
		{Verb: kv.Set, Key: all, Value: []byte(all), Flags: 1<<64 - 1, Index: 1<<64 - 1, Session: all},
		{Verb: kv.Set, Key: "empty", Value: []byte{}},
		{Verb: kv.DeleteTree},
		{Verb: kv.Set, Key: "large", Value: bytes.Repeat([]byte{0xff}, 512<<10)},
	} {
		cmd, err := f.Encode(TypeKey, op, capability.Latest)
		if err != nil {
			t.Fatalf("encoding the command for key %q failed: %v", op.Key, err)
		}
		tx := f.state.Begin(1)
		do, err := f.decode(cmd)
		if err != nil {
			t.Fatalf("decoding the command for key %q failed: %v", op.Key, err)
		}
		if _, err := do(tx); err != nil {
			t.Fatalf("applying the command for key %q failed: %v", op.Key, err)
		}
		if op.Verb == kv.Set {
			if e := written(t, tx, op.Key); e == nil || !bytes.Equal(e.Value, op.Value) || e.Flags != op.Flags {
				t.Errorf("entry %q = %v, want the value and flags that were set", op.Key, e)
			}
		}
		tx.Abort()
	}
}

// TestEnvelope checks that encoding a command at once produces the same bytes as encoding its
// body first, as in the logs of all releases.
func TestEnvelope(t *testing.T) {
	f := newFSM(t, state.New(nil))
	for typ, body := range map[Type]any{
		TypeKey:      &kv.KeyOp{Verb: kv.CAS, Key: "k", Value: []byte("v"), Index: 7},
		TypeRegister: registration(1),
	} {
		raw, err := f.codec.enc.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		want, err := f.codec.enc.Marshal(envelope[cbor.RawMessage]{Type: typ, Level: capability.First, Body: raw})
		if err != nil {
			t.Fatal(err)
		}
		got, err := f.Encode(typ, body, capability.Latest)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("type %d: %x, was %x", typ, got, want)
		}
	}
}

// BenchmarkKeyCommand measures encoding, decoding and applying a write of 512 bytes, without
// the log.
func BenchmarkKeyCommand(b *testing.B) {
	f := newFSM(b, state.New(nil))
	op := &kv.KeyOp{Verb: kv.Set, Key: "service/web/leader", Value: bytes.Repeat([]byte{'x'}, 512)}
	b.ReportAllocs()
	index := uint64(0)
	for b.Loop() {
		cmd, err := f.Encode(TypeKey, op, capability.Latest)
		if err != nil {
			b.Fatal(err)
		}
		do, err := f.decode(cmd)
		if err != nil {
			b.Fatal(err)
		}
		index++
		tx := f.state.Begin(index)
		op.Value[0] = byte(index) // else nothing changes
		if _, err := do(tx); err != nil {
			b.Fatal(err)
		}
		tx.Commit()
	}
}

// written returns a key as a transaction sees it.
func written(t *testing.T, tx *state.Txn, key string) *kv.Entry {
	t.Helper()
	out, err := state.Operations{Txn: tx}.Apply([]kv.Op{{KV: &kv.KeyOp{Verb: kv.Get, Key: key}}})
	if err != nil || len(out) != 1 {
		t.Fatalf("Get(%q) = %v, %v; want one result", key, out, err)
	}
	return out[0].KV
}
