package fastpath

import (
	"bytes"
	"encoding/binary"
)

// Forwarded is the answer of another server to the same question as a Query's.
type Forwarded struct {
	Records []byte // the message without its OPT record; the header counts that too
	OPT     []byte // optional
}

// Offsets in an OPT record.
const (
	optSize  = 3
	optFlags = 7
	flagDO   = 0x80 // in the first byte of the flags
)

// Flags returns the flags and the response code of the answer.
func (f Forwarded) Flags() uint16 { return binary.BigEndian.Uint16(f.Records[2:]) }

// Write overwrites the query at the start of msg with the reply, and returns its length. The reply has the other server's flags, UDP
// size and scope. If the slow path must answer, ok is false and msg is unchanged.
func (f Forwarded) Write(msg []byte, q *Query, r *Reply) (n int, ok bool) {
	count := func(at int) int { return int(binary.BigEndian.Uint16(f.Records[at:])) }
	n = len(f.Records)
	if n > r.Room.Size || count(6) > r.Room.Answers || n+q.OPTLen(r) > len(msg) {
		return 0, false
	}
	if q.EDNS && len(f.OPT) > optLen {
		if r.Scope, ok = q.scopeIn(f.OPT[optLen:]); !ok {
			return 0, false
		}
	}
	flags := f.Flags() & (FlagAA | 0xF)
	if q.AD || q.DO {
		flags |= f.Flags() & flagAD
	}
	q.writeHeader(msg, r, flags, count(6), count(8), count(10)-min(len(f.OPT), 1))
	copy(msg[q.End:], f.Records[q.End:])
	end := q.appendOPT(msg, n, r)
	if q.EDNS && len(f.OPT) > 0 {
		binary.BigEndian.PutUint16(msg[n+optSize:], max(binary.BigEndian.Uint16(f.OPT[optSize:]), plainSize))
		msg[n+optFlags] = f.OPT[optFlags] & flagDO
	}
	return end, true
}

// scopeIn returns the scope in the options of a reply. It reports false unless they consist of the query's client subnet.
func (q *Query) scopeIn(options []byte) (scope uint8, ok bool) {
	if q.subnetLen == 0 || len(options) != optionHead+q.subnetLen || binary.BigEndian.Uint16(options) != optionSubnet {
		return 0, false
	}
	got, asked := options[optionHead:], q.SubnetOption()
	return got[3], bytes.Equal(got[:3], asked[:3]) && bytes.Equal(got[subnetHead:], asked[subnetHead:])
}
