package rpc

import (
	"net/netip"
	"time"

	"consul.internal/model/dnszone"
)

// Operations on secondary zones. They go to the primary datacenter.
var (
	ZoneAccept = Method[ZoneSourceRequest, ZoneApplyReply]{Name: "Zone.Accept", Takes: 30 * time.Second, Where: InPrimary}
	ZoneDetach = Method[ZoneSourceRequest, ZoneApplyReply]{Name: "Zone.Detach", Where: InPrimary}
	ZoneNotify = Method[ZoneNotifyRequest, ZoneNotifyReply]{Name: "Zone.Notify", Idempotent: true, Where: InPrimary}
)

// ZoneOvertake asks the primary datacenter to raise a zone's serial above a serial that another datacenter has issued.
var ZoneOvertake = Method[ZoneSourceRequest, ZoneApplyReply]{Name: "Zone.Overtake", Idempotent: true, Where: InPrimary}

// ZoneSourceRequest approves a secondary zone's held transfer (ZoneAccept), makes the zone writable (ZoneDetach), or raises a
// zone's serial (ZoneOvertake).
type ZoneSourceRequest struct {
	Target
	ForwardFlag
	Zone  string
	Held  string       // the ID of the transfer to accept
	Force bool         // detach a zone whose copy may be behind
	Above dnszone.Mark `cbor:",omitzero"` // the serial to overtake
}

// ZoneNotifyRequest carries a NOTIFY message (RFC 1996) as it was received. It needs no token, because it only makes the leader
// ask the zone's primaries earlier.
type ZoneNotifyRequest struct {
	Target
	ForwardFlag
	Message []byte
	From    netip.Addr
}

// ZoneNotifyReply carries the reply to a NOTIFY message.
type ZoneNotifyReply struct {
	Message []byte
	Rcode   int
	Reason  string // why the code is not NOERROR, for the log
}
