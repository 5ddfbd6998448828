package rpc

import (
	"time"

	"consul.internal/model/promotion"
)

// Operations that change the primary datacenter.
var (
	Promote = Method[PromoteRequest, promotion.Outcome]{Name: "Operator.Promote", Takes: 45 * time.Second}
	// PromotionExchange needs no token. A promotion carries its own proof.
	PromotionExchange = Method[ExchangeRequest, ExchangeReply]{Name: "Promotion.Exchange", Idempotent: true}
	PromotionBase     = Method[ReadOptions, PromotionBaseReply]{Name: "Promotion.Base", Idempotent: true}
)

// PromoteRequest makes the target datacenter the primary.
type PromoteRequest struct {
	Target
	DryRun bool
	// Force goes on although changes of the primary may be lost that a later attempt could keep.
	Force bool
	// Handover refuses the promotion unless the primary hands over. An operator may have confirmed only that.
	Handover bool
}

// ExchangeRequest tells the leader of another datacenter about promotions, and asks for those that it knows.
type ExchangeRequest struct {
	Target
	History promotion.History    `cbor:",omitempty"`
	Trial   *promotion.Promotion `cbor:",omitempty"` // a promotion to verify only
	// Witness is the fingerprint of the replication token of a datacenter that has no copies yet.
	Witness []byte `cbor:",omitempty"`
}

// ExchangeReply is the state of the answering datacenter after it has considered the request's promotions.
type ExchangeReply struct {
	Primary    string
	DataID     string
	History    promotion.History `cbor:",omitempty"` // left out if the request has its last promotion
	Generation uint64            `cbor:",omitempty"` // of the last promotion, even if the files have overruled it
	HeldData   string            `cbor:",omitempty"` // see promotion.Record
	// Refusal concerns the request's trial if it has one, and otherwise its last promotion.
	Refusal promotion.Refusal `cbor:",omitempty"`
	// Witnessed is the proof of the last promotion of History for the token that Witness names.
	Witnessed []byte             `cbor:",omitempty"`
	Copies    *promotion.CopyAge `cbor:",omitempty"` // for a trial that was verified
	Unsaved   bool               `cbor:",omitempty"` // it has yet to compare some kinds with its primary
	Uncopied  bool               `cbor:",omitempty"` // it has saved changes that were never copied
	// Held answers a trial with the kinds of which the datacenter has objects. Source identifies the data that they belong to.
	Held   promotion.Kinds `cbor:",omitempty"`
	Source string          `cbor:",omitempty"`
	// HandedOver answers a trial too; see promotion.Replica.
	HandedOver []promotion.Term `cbor:",omitempty"`
}

// PromotionBaseReply has the objects that a datacenter held when it was promoted.
type PromotionBaseReply struct {
	ReadMeta
	Base       promotion.Digest
	HandedOver []promotion.Term `cbor:",omitempty"` // see promotion.Replica
}
