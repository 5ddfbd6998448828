package zonecopy

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// This file unpacks and verifies replies, because miekg/dns is unsuitable for that: it rejects a whole message if one record cannot
// be unpacked, and its zone transfer code accepts unsigned replies.

// message is an unpacked reply from a primary name server.
type message struct {
	dns.MsgHdr
	answers []dns.RR // a record that cannot be unpacked is a *dns.RR_Header
	tsig    *dns.TSIG
	signed  []byte // the bytes before the TSIG record; the whole message if it is unsigned
}

var errMalformed = errors.New("it sent a malformed message: check that it is a DNS server")

func unpack(wire []byte) (*message, error) {
	const headerLen, typeAndClass, fixedLen = 12, 4, 10
	var head dns.Msg
	if len(wire) < headerLen || head.Unpack(wire[:headerLen]) != nil {
		return nil, errMalformed
	}
	number := func(at int) uint16 { return binary.BigEndian.Uint16(wire[at:]) }
	m, at := &message{MsgHdr: head.MsgHdr, signed: wire}, headerLen
	for range number(4) {
		_, end, err := dns.UnpackDomainName(wire, at)
		if at = end + typeAndClass; err != nil {
			return nil, errMalformed
		}
	}
	answers := int(number(6))
	all := answers + int(number(8)) + int(number(10))
	for i := range all {
		name, fixed, err := dns.UnpackDomainName(wire, at)
		if err != nil || fixed+fixedLen > len(wire) {
			return nil, errMalformed
		}
		h := dns.RR_Header{
			Name: name, Rrtype: number(fixed), Class: number(fixed + 2), Ttl: binary.BigEndian.Uint32(wire[fixed+4:]), Rdlength: number(fixed + 8),
		}
		end := fixed + fixedLen + int(h.Rdlength)
		if end > len(wire) {
			return nil, errMalformed
		}
		rr, _, err := dns.UnpackRRWithHeader(h, wire[:end], fixed+fixedLen)
		if _, known := dns.TypeToRR[h.Rrtype]; err != nil || (known && h.Rdlength == 0) {
			rr = &h
		}
		if i < answers {
			m.answers = append(m.answers, rr)
		} else if sig, ok := rr.(*dns.TSIG); ok && i == all-1 && number(10) > 0 {
			m.tsig, m.signed = sig, wire[:at]
		}
		at = end
	}
	return m, nil
}

// refusal returns an error unless the reply's code is NOERROR.
func (m *message) refusal(key *dnszone.TSIGKey) error {
	switch code := dns.RcodeToString[m.Rcode]; {
	case m.Rcode == dns.RcodeSuccess:
		return nil
	case key != nil && m.tsig != nil && m.tsig.Error == dns.RcodeBadTime:
		return errors.New("it answers BADTIME: compare its clock with the leader's")
	case key != nil && m.tsig != nil && m.tsig.Error != 0:
		return fmt.Errorf("it rejected TSIG key %s with %s: use the same name, algorithm and secret there and in -key-file",
			dnszone.Display(key.Name), dns.RcodeToString[int(m.tsig.Error)])
	case m.Rcode == dns.RcodeRefused, m.Rcode == dns.RcodeNotAuth:
		return fmt.Errorf("it answers %s: check that it has the zone, and allows transfers to the key or to each server of the primary datacenter", code)
	default:
		return fmt.Errorf("it answers with code %d %s: read that server's log", m.Rcode, code)
	}
}

// maxUnsigned is how many unsigned messages may come between two signed ones. The next signature covers them (RFC 8945, section
// 5.3.1).
const maxUnsigned = 99

// verifier checks the signatures of the replies to one query.
type verifier struct {
	key      *dnszone.TSIGKey
	mac      hash.Hash
	later    bool // the first message has been verified
	unsigned int  // messages since the last signed one
}

func newVerifier(key *dnszone.TSIGKey, queryMAC string) *verifier {
	hashes := map[string]func() hash.Hash{dns.HmacSHA256: sha256.New, dns.HmacSHA384: sha512.New384, dns.HmacSHA512: sha512.New}
	newHash, ok := hashes[key.Algorithm+"."]
	if !ok { // an algorithm added by a later release; verification will fail
		newHash = sha256.New
	}
	secret, _ := base64.StdEncoding.DecodeString(key.Secret) // cannot fail: the query was signed with this secret
	v := &verifier{key: key, mac: hmac.New(newHash, secret)}
	v.continueFrom(queryMAC)
	return v
}

// continueFrom starts the digest for the next signature, seeded with the previous MAC.
func (v *verifier) continueFrom(mac string) {
	v.mac.Reset()
	v.mac.Write(appendCounted(nil, mac))
	v.unsigned = 0
}

// appendCounted decodes a hexadecimal TSIG field and appends it to b with a 16-bit length prefix.
func appendCounted(b []byte, field string) []byte {
	raw, _ := hex.DecodeString(field)
	return append(binary.BigEndian.AppendUint16(b, uint16(len(raw))), raw...)
}

func appendName(b []byte, name string) []byte {
	var wire [255]byte
	n, _ := dns.PackDomainName(name, wire[:], 0, nil, false) // cannot fail: the name comes from a normalized key
	return append(b, wire[:n]...)
}

func (v *verifier) errUnsigned() error {
	return fmt.Errorf("its reply is not signed with TSIG key %s: configure the key on that server", dnszone.Display(v.key.Name))
}

// verify checks the TSIG signature of the next message. It modifies m.signed.
func (v *verifier) verify(m *message) error {
	sig := m.tsig
	if sig == nil {
		if v.unsigned++; !v.later || v.unsigned > maxUnsigned {
			return v.errUnsigned()
		}
		v.mac.Write(m.signed)
		return nil
	}
	binary.BigEndian.PutUint16(m.signed, sig.OrigId)
	binary.BigEndian.PutUint16(m.signed[10:], binary.BigEndian.Uint16(m.signed[10:])-1) // remove the TSIG record from ARCOUNT
	v.mac.Write(m.signed)
	fields := binary.BigEndian.AppendUint64(nil, sig.TimeSigned<<16|uint64(sig.Fudge))
	if !v.later { // RFC 8945, section 4.3.3
		before := append(appendName(nil, v.key.Name), 0, dns.ClassANY, 0, 0, 0, 0)
		fields = append(appendName(before, v.key.Algorithm+"."), fields...)
		fields = appendCounted(binary.BigEndian.AppendUint16(fields, sig.Error), sig.OtherData)
	}
	v.mac.Write(fields)
	if !hmac.Equal([]byte(hex.EncodeToString(v.mac.Sum(nil))), []byte(sig.MAC)) {
		return fmt.Errorf("the signature of its reply is invalid: compare the secret of TSIG key %s", dnszone.Display(v.key.Name))
	}
	if skew := time.Now().Unix() - int64(sig.TimeSigned); max(skew, -skew) > int64(sig.Fudge) {
		return errors.New("the time in the signature of its reply is wrong: compare its clock with the leader's")
	}
	v.later = true
	v.continueFrom(sig.MAC)
	return nil
}
