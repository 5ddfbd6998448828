package fastpath

import (
	"bytes"
	"encoding/binary"
)

// UpstreamAnswer is an upstream DNS server's answer to a Query, in wire format.
type UpstreamAnswer struct {
	Records []byte // the message without its OPT record, which the header's ARCOUNT still includes
	OPT     []byte // optional
}

// Offsets in the header and in an OPT record.
const (
	answerCount     = 6
	authorityCount  = 8
	additionalCount = 10

	optSize  = 3
	optFlags = 7
	flagDO   = 0x80 // in the first byte of the flags
)

// Flags returns the flags and the response code of the answer.
func (f UpstreamAnswer) Flags() uint16 { return binary.BigEndian.Uint16(f.Records[2:]) }

func (f UpstreamAnswer) count(at int) int { return int(binary.BigEndian.Uint16(f.Records[at:])) }

// Fits reports whether Write can write the complete reply into a buffer of the given size. For forwarded answers, the OPT record
// counts against r.Room. A reply that must carry upstream EDNS options other than the client subnet is left to the slow path.
func (f UpstreamAnswer) Fits(buffer int, q *Query, r *Reply) bool {
	n, opt := len(f.Records), q.OPTLen(r)
	if n+opt > min(r.Room.Size, buffer) || f.count(answerCount) > r.Room.Answers {
		return false
	}
	return !q.EDNS || len(f.OPT) <= optLen || q.isEcho(f.OPT[optLen:])
}

// Write overwrites the query at the start of msg with the reply and returns the reply's length. Fits must have returned true. The
// reply keeps the upstream server's flags, UDP size and client subnet scope.
func (f UpstreamAnswer) Write(msg []byte, q *Query, r *Reply) int {
	n := len(f.Records)
	if q.EDNS && len(f.OPT) > optLen {
		r.Scope = f.OPT[optLen+optionHead+subnetHead-1]
	}
	flags := f.Flags() & (FlagAA | 0xF)
	if q.AD || q.DO {
		flags |= f.Flags() & flagAD
	}
	q.writeHeader(msg, r, flags, f.count(answerCount), f.count(authorityCount), f.count(additionalCount)-min(len(f.OPT), 1))
	copy(msg[q.End:], f.Records[q.End:])
	end := q.appendOPT(msg, n, r)
	if q.EDNS && len(f.OPT) > 0 {
		binary.BigEndian.PutUint16(msg[n+optSize:], max(binary.BigEndian.Uint16(f.OPT[optSize:]), plainSize))
		msg[n+optFlags] = f.OPT[optFlags] & flagDO
	}
	return end
}

// isEcho reports whether the options of a reply consist of the query's client subnet, with any scope.
func (q *Query) isEcho(options []byte) bool {
	if q.subnetLen == 0 || len(options) != optionHead+q.subnetLen || binary.BigEndian.Uint16(options) != optionSubnet {
		return false
	}
	got, asked := options[optionHead:], q.SubnetOption()
	return bytes.Equal(got[:subnetHead-1], asked[:subnetHead-1]) && bytes.Equal(got[subnetHead:], asked[subnetHead:])
}

// HasAnswers reports whether the answer section holds a record.
func (f UpstreamAnswer) HasAnswers() bool { return f.count(answerCount) > 0 }
