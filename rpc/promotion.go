package rpc

import (
	"time"

	"consul.internal/model/promotion"
)

// Operations that change the primary datacenter.
var (
	Promote = Method[PromoteRequest, promotion.Outcome]{Name: "Operator.Promote", Takes: 45 * time.Second}
	// PromotionExchange spreads promotions between datacenters. It needs no token, because each promotion is signed.
	PromotionExchange = Method[ExchangeRequest, ExchangeReply]{Name: "Promotion.Exchange", Idempotent: true}
	PromotionBase     = Method[ReadOptions, PromotionBaseReply]{Name: "Promotion.Base", Idempotent: true}
)

// PromoteRequest makes the target datacenter the primary.
type PromoteRequest struct {
	Target
	DryRun bool
	// Force promotes even if that may lose changes of the current primary that a later attempt could preserve.
	Force bool
	// Handover makes the promotion fail if the current primary cannot hand over its last changes. The operator may have agreed only
	// to a promotion with a handover.
	Handover bool
}

// ExchangeRequest sends the caller's promotions to the leader of another datacenter, and asks for that leader's promotions.
type ExchangeRequest struct {
	Target
	History promotion.History    `cbor:",omitempty"`
	Trial   *promotion.Promotion `cbor:",omitempty"` // a dry run: verified, but not adopted
	// Witness is the promotion.Fingerprint of the caller's replication token. A caller that has replicated nothing yet sets it, to
	// get a proof that it can verify (ExchangeReply.Witnessed).
	Witness []byte `cbor:",omitempty"`
}

// ExchangeReply is the state of the answering datacenter after it has considered the request's promotions.
type ExchangeReply struct {
	Primary    string
	DataID     string
	History    promotion.History `cbor:",omitempty"` // set only if it is newer than the request's History
	Generation uint64            `cbor:",omitempty"` // of the last promotion, even if the configuration overrides it
	HeldData   string            `cbor:",omitempty"` // the data ID held when the last promotion was adopted
	// Refusal says why the request's Trial was rejected. Without a Trial, it refers to the last promotion in the request's History.
	Refusal promotion.Refusal `cbor:",omitempty"`
	// Witnessed is the signature of the last promotion in History, made with the token that the request's Witness identifies.
	Witnessed []byte             `cbor:",omitempty"`
	Copies    *promotion.CopyAge `cbor:",omitempty"` // age of the oldest replicated data; set for a verified Trial
	Unsaved   bool               `cbor:",omitempty"` // some kinds have yet to be compared with the primary
	Uncopied  bool               `cbor:",omitempty"` // the datacenter has saved unreplicated changes
	// Held lists the kinds of objects that the datacenter holds, and Source is their data ID. Both are set only in reply to a
	// Trial.
	Held   promotion.Kinds `cbor:",omitempty"`
	Source string          `cbor:",omitempty"`
	// HandedOver is the datacenter's promotion.Replica.HandedOver. It is set only in reply to a Trial.
	HandedOver []promotion.Term `cbor:",omitempty"`
}

// PromotionBaseReply carries a digest of the objects that a datacenter held when it was promoted.
type PromotionBaseReply struct {
	ReadMeta
	Base       promotion.Digest
	HandedOver []promotion.Term `cbor:",omitempty"` // terms whose changes it received in full; see promotion.Replica
}
