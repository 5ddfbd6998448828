package state

import (
	"fmt"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
)

const (
	tableTSIG     = "dns-keys"
	tableReceipts = "dns-updates"
	byMessage     = "message"
)

func tsigTable() table {
	return table{
		level:  capability.Zones,
		record: func() any { return new(dnszone.TSIGKey) },
		schema: &memdb.TableSchema{Name: tableTSIG, Indexes: indexSchemas(
			newIndex(primary, true, func(k *dnszone.TSIGKey) (string, bool) { return joinKey(k.Name), true }),
		)},
	}
}

// TSIGKeys returns the index of the last change to any TSIG key, and the keys with their secrets, sorted by name.
func (s *State) TSIGKeys(ws memdb.WatchSet) (uint64, []*dnszone.TSIGKey) {
	tx := s.read(ws)
	return indexAt(tx, ws, tableTSIG, nil), slices.Collect(withPrefix[*dnszone.TSIGKey](tx, tableTSIG, primary, ""))
}

// TSIGKey returns the key with the given canonical name, or nil.
func (s *State) TSIGKey(name string) *dnszone.TSIGKey {
	k, _ := first[*dnszone.TSIGKey](s.read(nil), tableTSIG, primary, joinKey(name))
	return k
}

// PutTSIGKey creates or replaces a key, which must already be normalized.
func (t *Txn) PutTSIGKey(k *dnszone.TSIGKey) {
	t.put(tableTSIG, joinKey(k.Name), k)
	t.raise(tableTSIG)
}

// DeleteTSIGKey deletes a key, if it exists.
func (t *Txn) DeleteTSIGKey(name string) {
	if k, ok := get[*dnszone.TSIGKey](t, tableTSIG, joinKey(name)); ok {
		t.remove(tableTSIG, joinKey(name), k)
		t.raise(tableTSIG)
	}
}

// afterZoneDeleted removes a deleted DNS zone from all TSIG keys, and deletes the keys that have no zone left. A key that a
// secondary zone uses for transfers is kept, but loses its rights. When the last zone is deleted, the UPDATE receipts are deleted
// too, so that release 0.2.0 can read the data again.
func (t *Txn) afterZoneDeleted(zone string) {
	for _, k := range slices.Collect(withPrefix[*dnszone.TSIGKey](t.reader(tableTSIG), tableTSIG, primary, "")) {
		if !k.BelongsTo(zone) {
			continue
		}
		copiesWith := func(z *dnszone.Zone) bool { return z.Settings.Source.Key == k.Name }
		switch rest := k.WithoutZone(zone); {
		case rest != nil:
			t.PutTSIGKey(rest)
		case slices.ContainsFunc(allZones(t.reader(tableZones)), copiesWith):
			t.PutTSIGKey(&dnszone.TSIGKey{Name: k.Name, Algorithm: k.Algorithm, Secret: k.Secret})
		default:
			t.DeleteTSIGKey(k.Name)
		}
	}
	if _, some := first[any](t.reader(tableZones), tableZones, primary+"_prefix", ""); !some {
		t.dropReceipts(func(*receiptRow) bool { return true })
	}
}

// receiptRow is an entry in the queue of DNS UPDATE receipts. Rows are numbered consecutively, so the first and last Number give
// the queue's length.
type receiptRow struct {
	Number  uint64
	Receipt dnszone.Receipt
}

func (r *receiptRow) key() string { return fmt.Sprintf("%016x", r.Number) }

func receiptTable() table {
	return table{
		level:  capability.Zones,
		record: func() any { return new(receiptRow) },
		schema: &memdb.TableSchema{Name: tableReceipts, Indexes: indexSchemas(
			newIndex(primary, true, func(r *receiptRow) (string, bool) { return r.key(), true }),
			newIndex(byMessage, true, func(r *receiptRow) (string, bool) { return joinKey(string(r.Receipt.Message)), true }),
		)},
	}
}

// Receipt returns the record of an already processed DNS UPDATE message, or nil.
func (s *State) Receipt(message []byte) *dnszone.Receipt {
	if r, ok := first[*receiptRow](s.read(nil), tableReceipts, byMessage, joinKey(string(message))); ok {
		return &r.Receipt
	}
	return nil
}

// HasRoomForReceipt reports whether another DNS UPDATE receipt can be stored without exceeding limit. now is the Unix time, which
// decides whether the oldest receipt has expired.
func (s *State) HasRoomForReceipt(now int64, limit uint64) bool {
	tx := s.read(nil)
	oldest, some := first[*receiptRow](tx, tableReceipts, primary+"_prefix", "")
	return !some || oldest.Receipt.Expires < now || nextReceipt(tx)-oldest.Number < limit
}

func nextReceipt(tx *memdb.Txn) uint64 {
	last, err := tx.Last(tableReceipts, primary+"_prefix", "")
	must(err)
	if last == nil {
		return 0
	}
	return last.(*receiptRow).Number + 1
}

// HasReceipt reports whether a DNS UPDATE message is recorded as already processed.
func (t *Txn) HasReceipt(message []byte) bool {
	_, ok := first[*receiptRow](t.reader(tableReceipts), tableReceipts, byMessage, joinKey(string(message)))
	return ok
}

// AddReceipt appends r to the queue of DNS UPDATE receipts. It first removes from the front of the queue the receipts that expired
// before r.Time.
func (t *Txn) AddReceipt(r *dnszone.Receipt) {
	t.dropReceipts(func(old *receiptRow) bool { return old.Receipt.Expires < r.Time })
	row := &receiptRow{nextReceipt(t.reader(tableReceipts)), *r}
	t.put(tableReceipts, row.key(), row)
}

// dropReceipts deletes receipts, oldest first, until drop returns false.
func (t *Txn) dropReceipts(drop func(*receiptRow) bool) {
	var rows []*receiptRow
	for r := range withPrefix[*receiptRow](t.reader(tableReceipts), tableReceipts, primary, "") {
		if !drop(r) {
			break
		}
		rows = append(rows, r)
	}
	for _, r := range rows {
		t.remove(tableReceipts, r.key(), r)
	}
}
