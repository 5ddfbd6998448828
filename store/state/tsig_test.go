package state

import (
	"testing"

	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

func (f *fixture) write(t *testing.T, change func(*Txn)) {
	t.Helper()
	if _, err := f.do(func(tx *Txn) error { change(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

func TestKeysGoWithTheirZone(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"a.example.", "b.example."} {
		f.write(t, func(tx *Txn) {
			must(tx.PatchZone(zones.New(t, name, dnszone.Settings{}).PatchFrom(nil), 0, false))
			tx.PutTSIGKey(&dnszone.TSIGKey{Name: "key." + name, Zone: name})
			tx.AddReceipt(&dnszone.Receipt{Message: []byte(name)})
		})
	}
	before, _ := f.TSIGKeys(nil)
	f.write(t, func(tx *Txn) { tx.DeleteZone("a.example.") })
	if index, keys := f.TSIGKeys(nil); index <= before || len(keys) != 1 || f.TSIGKey("key.b.example.") != keys[0] {
		t.Errorf("index %d after %d, and the keys %v", index, before, keys)
	}
	if f.Receipt([]byte("b.example.")) == nil {
		t.Error("the receipt of the other zone is gone")
	}
	if f.write(t, func(tx *Txn) { tx.DeleteZone("b.example.") }); f.Snapshot().Level() != capability.First {
		t.Error("something is left after the last zone")
	}
}

func TestReceiptsExpire(t *testing.T) {
	f := newFixture(t)
	add := func(message string, now int64) {
		f.write(t, func(tx *Txn) { tx.AddReceipt(&dnszone.Receipt{Message: []byte(message), Time: now, Expires: now + 10}) })
	}
	add("a", 0)
	add("b", 5)
	add("c", 10)
	if f.Receipt([]byte("a")) == nil || f.HasRoomForReceipt(10, 3) || !f.HasRoomForReceipt(10, 4) || !f.HasRoomForReceipt(11, 3) {
		t.Error("three receipts must be kept until the first has expired")
	}
	add("d", 16)
	if f.Receipt([]byte("b")) != nil || f.Receipt([]byte("c")) == nil || f.HasRoomForReceipt(16, 2) || !f.HasRoomForReceipt(16, 3) {
		t.Error("two receipts must be left")
	}
}
