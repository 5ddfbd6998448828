package fsm

import (
	"bytes"
	"errors"
	"strconv"
	"testing"

	"github.com/hashicorp/raft"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/store/state"
)

func TestBlocks(t *testing.T) {
	st := state.New(nil)
	f, err := New(st, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	apply := func(c ChangeBlock) error {
		data, err := f.Encode(TypeBlock, &c, capability.Latest)
		if err != nil {
			t.Fatal(err)
		}
		return f.Apply(&raft.Log{Index: f.Applied() + 1, Data: data}).(Result).Err
	}
	if _, err := f.Encode(TypeBlock, &ChangeBlock{Delete: "0"}, capability.Federation-1); err == nil {
		t.Error("the command was written for servers that do not know it")
	}
	for n := range acl.MaxBlocks + 1 {
		b := &acl.Block{AccessorID: strconv.Itoa(n), BlockedBy: "admin", Secret: acl.SecretDigest("s" + strconv.Itoa(n))}
		if err := apply(ChangeBlock{Put: b}); errors.Is(err, fault.Conflict) != (n == acl.MaxBlocks) {
			t.Fatalf("block %d: %v", n, err)
		}
	}
	if err := apply(ChangeBlock{Put: &acl.Block{AccessorID: "1", BlockedBy: "admin"}}); err != nil {
		t.Errorf("a repeated block at the limit: %v", err)
	}
	if err := apply(ChangeBlock{Put: &acl.Block{AccessorID: "admin", BlockedBy: "1"}}); !errors.Is(err, fault.Denied) {
		t.Errorf("a block by a blocked token: %v", err)
	}

	var image bytes.Buffer
	restored := state.New(nil)
	if err := f.WriteImage(&image, st.Snapshot(), f.Applied()); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ReadImage(&image, restored); err != nil {
		t.Fatal(err)
	}
	if b := restored.ACLs(nil).BlockBySecret("s1"); b == nil || b.AccessorID != "1" || restored.ACLs(nil).BlockBySecret("1") != nil {
		t.Errorf("the restored block of a secret: %+v", b)
	}
	for n := range acl.MaxBlocks {
		if level := imageLevel(st.Snapshot()); level != capability.Federation {
			t.Fatalf("a snapshot with blocks has level %d", level)
		}
		if err := apply(ChangeBlock{Delete: strconv.Itoa(n)}); err != nil {
			t.Fatal(err)
		}
	}
	if level := imageLevel(st.Snapshot()); level != capability.First {
		t.Errorf("a snapshot without blocks has level %d", level)
	}
}
