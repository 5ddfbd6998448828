package rpc

import (
	"consul.internal/internal/fault"
	"consul.internal/model/kv"
)

// Operations on keys.
var (
	KeyApply = Method[KeyApplyRequest, KeyApplyReply]{Name: "Key.Apply"}
	KeyGet   = Method[KeyGetRequest, EntriesReply]{Name: "Key.Get", Idempotent: true}
	KeyList  = Method[KeyListRequest, EntriesReply]{Name: "Key.List", Idempotent: true}
	KeyNames = Method[KeyListRequest, KeyNamesReply]{Name: "Key.Names", Idempotent: true}
	TxnApply = Method[TxnRequest, TxnReply]{Name: "Txn.Apply"}
	TxnRead  = Method[TxnReadRequest, TxnReply]{Name: "Txn.Read", Idempotent: true}
)

// KeyApplyRequest changes a key, or deletes all keys with a prefix.
type KeyApplyRequest struct {
	Target
	kv.KeyOp
}

// KeyApplyReply reports whether the operation was applied. Done is false if a precondition, such
// as a CAS index or a lock, was not met.
type KeyApplyReply struct{ Done bool }

type KeyGetRequest struct {
	ReadOptions
	Key string
}

// KeyListRequest asks for the keys with a prefix.
type KeyListRequest struct {
	ReadOptions
	Prefix    string
	Separator string // optional; KeyNames cuts each name after the first Separator following Prefix
}

// EntriesReply lists keys with their values.
type EntriesReply struct {
	ReadMeta
	Entries []*kv.Entry
}

// KeyNamesReply lists key names without their values.
type KeyNamesReply struct {
	ReadMeta
	Names []string
}

// TxnRequest is a transaction that contains writes.
type TxnRequest struct {
	Target
	Ops []kv.Op
	// Room is the memory that the caller has for the keys that the transaction reads; 0 means any. A leader of 0.8.0 ignores it.
	Room int `cbor:",omitempty"`
	// MaxReply is the longest encoded reply that all agents on the way accept; 0 means any. Delete this when 0.8.0 is no longer supported.
	MaxReply int `cbor:",omitempty"`
}

// ResultsExceedRoom is the reason for refusing a TxnRequest whose results need more than its Room. Nothing was changed.
const ResultsExceedRoom fault.Reason = "results-exceed-room"

// TxnReadRequest is a read-only transaction.
type TxnReadRequest struct {
	ReadOptions
	Ops []kv.Op
}

// TxnReply carries the results of a transaction. If any operation failed, Errors is set instead
// and nothing was changed.
type TxnReply struct {
	ReadMeta
	Results []kv.Result
	Errors  []kv.OpError
}
