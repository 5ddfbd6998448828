package recurse

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"
	"unique"
	"unsafe"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
)

// entry is an upstream's answer in encoded form. Both the slow path and the fast path build their replies from it.
type entry struct {
	key string
	// wire is the compressed message, with the OPT record last. Suffixes shared with the query name are pointers to the question,
	// so they take on the letter case of each client's query.
	wire   []byte
	route  uint64 // ID of the Route that fetched the answer
	server unique.Handle[upstream.Address]

	at       time.Duration // when the reply was received, by cache.clock
	lifetime uint32        // in seconds

	optAt     uint16 // the end of the records; the OPT record follows if the upstream sent one
	addresses addressSet
	truncated bool // the upstream truncated its answer over UDP
	brief     bool // a negative answer from a fallback upstream; never served as stale
	suitsAll  bool // the answer is valid for every client subnet; its key has none
	aliased   bool // the answer has a CNAME record

	uses       atomic.Uint32 // counts the replies after the first
	refreshing atomic.Bool   // a refresh was started before the expiry
	approved   atomic.Uint64 // the version passed to Answer.Approve, or 0
	retry      atomic.Int64  // after a failed refresh, serve the stale answer without a lookup until this time, by cache.clock

	// The cache's lock guards these fields.
	passed       uint32 // the value of uses when cache.hand last passed this entry
	older, newer *entry
}

// addressSet locates the RDATA of consecutive A or AAAA records in a message.
type addressSet struct {
	at, count, stride uint16
	width             uint8
}

// Offsets and lengths in a message (RFC 1035, section 4.1).
const (
	headerLen     = 12
	questionFixed = 4  // type and class
	recordFixed   = 10 // type, class, TTL and data length
	recordTTL     = 4  // offset of the TTL from the end of the owner name
)

// newEntry encodes m, a final reply to a query for name, and caps its TTLs at longest seconds. It modifies m.
func newEntry(m *dns.Msg, name string, longest uint32) (*entry, error) {
	opt := strip(m)
	each(m, func(rr dns.RR) { rr.Header().Ttl = min(ttlOf(rr.Header()), longest) })
	restoreCase(m, name)
	records := len(m.Answer) + len(m.Ns) + len(m.Extra)
	if opt != nil {
		opt.Option = slices.DeleteFunc(opt.Option, func(o dns.EDNS0) bool {
			return o.Option() != dns.EDNS0SUBNET && o.Option() != dns.EDNS0EDE
		})
		m.Extra = append(m.Extra, opt)
	}
	m.Compress = true
	wire, err := m.Pack()
	if err != nil {
		return nil, err
	}
	if len(wire) > dns.MaxMsgSize {
		return nil, dns.ErrBuf
	}
	e := &entry{wire: slices.Clone(wire)} // Pack's buffer is sized for the uncompressed message
	at := skipName(wire, headerLen) + questionFixed
	for i := range records {
		var data int
		data, at = nextRecord(wire, at)
		if i < len(m.Answer) {
			e.noteAnswer(m.Answer, i, data, at-data)
		}
	}
	e.optAt = uint16(at)
	return e, nil
}

// noteAnswer updates e.aliased and e.addresses for answers[i], whose RDATA has the given offset and length. Only the first record
// set with several addresses is rotated in replies.
func (e *entry) noteAnswer(answers []dns.RR, i, at, length int) {
	h, set := answers[i].Header(), &e.addresses
	e.aliased = e.aliased || h.Rrtype == dns.TypeCNAME
	if !dnszone.Type(h.Rrtype).IsAddress() || length == 0 {
		return
	}
	same := set.count > 0 && int(set.width) == length && answers[i-1].Header().Name == h.Name
	switch {
	case same && set.count == 1 && answers[i-1].Header().Rrtype == h.Rrtype:
		set.count, set.stride = 2, uint16(at)-set.at
	case set.count <= 1:
		*set = addressSet{at: uint16(at), count: 1, width: uint8(length)}
	case same && at == int(set.at)+int(set.count)*int(set.stride):
		set.count++
	}
}

// skipName returns the offset after a name. Like nextRecord, it does not validate, so wire must be a message that this package
// encoded.
func skipName(wire []byte, at int) int {
	for wire[at] != 0 {
		if wire[at] >= 0xC0 { // a compression pointer
			return at + 2
		}
		at += 1 + int(wire[at])
	}
	return at + 1
}

// nextRecord returns the RDATA offset and the end offset of the record that starts at wire[at].
func nextRecord(wire []byte, at int) (data, end int) {
	data = skipName(wire, at) + recordFixed
	return data, data + int(binary.BigEndian.Uint16(wire[data-2:]))
}

// adjust reduces the TTLs in msg by age seconds, and rotates the addresses by rotation positions. msg must start with a copy of the
// entry's records.
func (e *entry) adjust(msg []byte, age, rotation uint32) {
	for at := skipName(msg, headerLen) + questionFixed; age > 0 && at < int(e.optAt); {
		var data int
		data, at = nextRecord(msg, at)
		field := msg[data-recordFixed+recordTTL:]
		ttl := binary.BigEndian.Uint32(field)
		binary.BigEndian.PutUint32(field, ttl-min(age, ttl))
	}
	set := e.addresses
	if set.count < 2 {
		return
	}
	first, count, stride := int(set.at), int(set.count), int(set.stride)
	from := int(rotation % uint32(count))
	for i := range count {
		copy(msg[first+i*stride:][:set.width], e.wire[first+from*stride:])
		if from++; from == count {
			from = 0
		}
	}
}

// decode unpacks the entry's message, with the query name in the letter case of name, and with TTLs and address order adjusted.
func (e *entry) decode(name string, age, rotation uint32) (*dns.Msg, error) {
	msg := slices.Clone(e.wire)
	if _, err := dns.PackDomainName(name, msg, headerLen, nil, false); err != nil {
		return nil, err
	}
	e.adjust(msg, age, rotation)
	return unpack(msg)
}

// within reports whether the query name or any CNAME target is at or below one of the given names, which must be canonical.
func (e *entry) within(names map[string]bool) bool {
	below := func(at int) bool {
		name, _, _ := dns.UnpackDomainName(e.wire, at)
		for above := range dnszone.Upwards(dns.CanonicalName(name)) {
			if names[above] {
				return true
			}
		}
		return false
	}
	if below(headerLen) {
		return true
	}
	for at := skipName(e.wire, headerLen) + questionFixed; e.aliased && at < int(e.optAt); {
		var data int
		data, at = nextRecord(e.wire, at)
		if binary.BigEndian.Uint16(e.wire[data-recordFixed:]) == dns.TypeCNAME && at > data && below(data) {
			return true
		}
	}
	return false
}

// size returns the entry's memory use in bytes, including its slot in the cache's map.
func (e *entry) size() int {
	const mapSlot = 40
	return int(unsafe.Sizeof(*e)) + len(e.key) + len(e.wire) + mapSlot
}

// expires returns the time of cache.clock at which the answer becomes stale.
func (e *entry) expires() time.Duration { return e.at + time.Duration(e.lifetime)*time.Second }

// age returns the whole seconds since the reply was received.
func (e *entry) age(now time.Duration) uint32 { return uint32(max(now-e.at, 0) / time.Second) }

// minRefreshed is the shortest TTL, in seconds, for which an answer is refreshed before it expires. A caching upstream answers a
// refresh with the short remainder of the old TTL. Without a minimum, that answer would trigger the next refresh, and so on.
const minRefreshed = 10

// wantsRefresh reports whether a fresh answer is in the last tenth of its lifetime, and has not been refreshed yet.
func (e *entry) wantsRefresh(now time.Duration) bool {
	return e.lifetime >= minRefreshed && e.expires()-now <= time.Duration(e.lifetime)*(time.Second/10) && !e.refreshing.Load()
}
