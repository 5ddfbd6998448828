package dnsserver

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/prepared"
	"consul.internal/view"
)

// rrFixed is the length of a record's type, class, TTL and data length, which follow its name
// (RFC 1035, section 3.2.1).
const rrFixed = 10

// findOPT locates the OPT record in msg and returns the offsets of its type field and its end.
// It reports false if msg has no OPT record or is truncated.
func findOPT(msg []byte) (at, end int, ok bool) {
	if len(msg) < headerLen {
		return 0, 0, false
	}
	count := func(at int) int { return int(binary.BigEndian.Uint16(msg[at:])) }
	questions, records := count(4), count(6)+count(8)+count(10)
	at = headerLen
	for n := range questions + records {
		if at = skipName(msg, at); at < 0 {
			return 0, 0, false
		}
		if n < questions {
			at += 4 // type and class
			continue
		}
		if at+rrFixed > len(msg) {
			return 0, 0, false
		}
		end = at + rrFixed + count(at+8)
		if uint16(count(at)) == dns.TypeOPT {
			return at, end, end <= len(msg)
		}
		at = end
	}
	return 0, 0, false
}

// skipName returns the offset just past the name starting at msg[at], or -1 if msg is truncated.
func skipName(msg []byte, at int) int {
	for at < len(msg) {
		switch n := int(msg[at]); {
		case n == 0:
			return at + 1
		case n >= 0xC0: // compression pointer
			return at + 2
		default:
			at += 1 + n
		}
	}
	return -1
}

// unpackQuery decodes a query. Malformed options are ignored like unknown ones (RFC 6891,
// section 6.1.2).
func unpackQuery(req []byte) (m dns.Msg, err error) {
	if err = m.Unpack(req); err == nil {
		return m, nil
	}
	used := []uint16{dns.EDNS0COOKIE, dns.EDNS0PADDING, dns.EDNS0SUBNET}
	for _, keep := range [][]uint16{used, used[:2]} {
		only, ok := withOptions(req, keep)
		if !ok {
			return m, err
		}
		m = dns.Msg{}
		if m.Unpack(only) == nil {
			return m, nil
		}
	}
	return m, err
}

// withOptions returns a copy of msg that retains only the EDNS options listed in keep.
func withOptions(msg []byte, keep []uint16) (only []byte, ok bool) {
	at, end, ok := findOPT(msg)
	if !ok {
		return nil, false
	}
	first := at + rrFixed
	only = append(only, msg[:first]...)
	for rest := msg[first:end]; len(rest) > 0; {
		if len(rest) < optionLen {
			return nil, false
		}
		n := optionLen + int(binary.BigEndian.Uint16(rest[2:]))
		if n > len(rest) {
			return nil, false
		}
		if slices.Contains(keep, binary.BigEndian.Uint16(rest)) {
			only = append(only, rest[:n]...)
		}
		rest = rest[n:]
	}
	binary.BigEndian.PutUint16(only[first-2:], uint16(len(only)-first))
	return append(only, msg[end:]...), true
}

// appendOPT appends an OPT record to a header-only reply if the query uses EDNS (RFC 6891,
// section 7).
func appendOPT(reply, query []byte) []byte {
	at, _, ok := findOPT(query)
	if !ok {
		return reply
	}
	size := max(binary.BigEndian.Uint16(query[at+2:]), authdns.PlainSize)
	binary.BigEndian.PutUint16(reply[10:], 1)
	reply = append(reply, 0, 0, byte(dns.TypeOPT))
	reply = binary.BigEndian.AppendUint16(reply, size)
	return append(reply, 0, 0, 0, 0, 0, 0) // no flags, no options
}

// explainFailure adds explanatory text to the Extended DNS Error if err is a rejected ACL token or a view.MissingError. The error
// codes alone would suggest that the client itself was refused, or that the agent is starting.
func explainFailure(own *dns.OPT, err error) {
	const maxText = 160 // leaves room for the longest question in a reply of 512 bytes
	var text string
	if missing, ok := errors.AsType[*view.MissingError](err); ok {
		text = missing.Error()
		text = strings.ToValidUTF8(text[:min(len(text), maxText)], "?")
	}
	if tokenRefused(err) {
		text = "the servers do not accept the ACL token of this agent or prepared query"
	}
	if errors.Is(err, view.ErrLostToken) {
		text = "this agent has lost its ACL token for DNS queries"
	}
	for _, o := range own.Option {
		if e, is := o.(*dns.EDNS0_EDE); is {
			e.ExtraText = text
		}
	}
}

// tokenRefused reports whether err means that the servers rejected the agent's or a prepared
// query's ACL token.
func tokenRefused(err error) bool { return view.Refused(err) || errors.Is(err, prepared.ErrRefused) }
