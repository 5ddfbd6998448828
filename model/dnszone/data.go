package dnszone

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/miekg/dns"
)

// This file validates the data of each record type.
// The DNS library accepts a lot of data that the RFCs forbid, and one such record makes BIND reject a whole transfer.
// The rules are those of BIND 9.18; test/interop/records tests them against BIND.

// Types that BIND parses and the library does not know.
const (
	typeWKS    = 11
	typeNSAP   = 22
	typeA6     = 38
	typeSINK   = 40
	typeDSYNC  = 66
	typeHHIT   = 67
	typeBRID   = 68
	typeDOA    = 259
	typeWALLET = 262
)

// CheckData returns an error if a secondary could not parse the data of a record.
func (t Type) CheckData(d Data) error {
	if !t.wellFormed(d) {
		return errors.New("the data is malformed")
	}
	f := &fields{rest: d}
	f.read(uint16(t))
	f.require(len(f.rest) == 0, "the data has %d bytes too many", len(f.rest))
	return f.err
}

// fields reads the data of a record field by field, and keeps the first error. After an error it returns zeros.
type fields struct {
	rest []byte
	err  error
}

func (f *fields) require(ok bool, format string, args ...any) {
	if !ok && f.err == nil {
		f.err, f.rest = fmt.Errorf(format, args...), nil
	}
}

func (f *fields) more() bool { return len(f.rest) > 0 }

func (f *fields) take(n int) (b []byte) {
	if f.require(n <= len(f.rest), "the data is incomplete"); f.err != nil {
		return make([]byte, n)
	}
	b, f.rest = f.rest[:n], f.rest[n:]
	return b
}

func (f *fields) uint8() int { return int(f.take(1)[0]) }

func (f *fields) uint16() int { return int(binary.BigEndian.Uint16(f.take(2))) }

func (f *fields) all() []byte { return f.take(len(f.rest)) }

// some consumes the remaining bytes, and records an error if there are none.
func (f *fields) some(what string) []byte {
	f.require(f.more(), "the %s is missing", what)
	return f.all()
}

// text consumes a length-prefixed string.
func (f *fields) text() string { return string(f.take(f.uint8())) }

// name consumes an uncompressed domain name.
func (f *fields) name() {
	const maxLabel, maxName = 63, 255
	for size, n := 0, -1; n != 0 && f.err == nil; {
		n = f.uint8()
		size += 1 + n
		f.require(n <= maxLabel && size <= maxName, "a name in the data is not valid")
		f.take(n)
	}
}

// read consumes and validates the data of a record of type t. Types without a case need no checks beyond wellFormed.
func (f *fields) read(t uint16) {
	switch t {
	case dns.TypeMD, dns.TypeMF:
		f.require(false, "the type is obsolete: use MX")
	case dns.TypeSOA:
		f.name()
		f.name()
		f.take(20)
	case dns.TypeMINFO, dns.TypeRP, dns.TypeTALINK:
		f.name()
		f.name()
	case dns.TypeRT, dns.TypeLP:
		f.take(2)
		f.name()
	case dns.TypePX:
		f.take(2)
		f.name()
		f.name()
	case typeDSYNC:
		f.take(5)
		f.name()
	case typeWALLET:
		for f.text(); f.more(); {
			f.text()
		}
	case dns.TypeX25:
		address := f.text()
		f.require(len(address) >= 4 && only(address, digits), "the address needs at least 4 digits, and nothing else")
	case dns.TypeCAA:
		f.take(1)
		tag := f.text()
		f.require(tag != "" && only(tag, letters+digits), "the tag %.40q may have only letters and digits, as in issuewild", tag)
		f.all()
	case dns.TypeNAPTR:
		f.take(4)
		f.text()
		f.text()
		err := checkSubstitution(f.text())
		f.require(err == nil, "the regular expression is not valid: %v", err)
		f.name()
	case dns.TypeDS, dns.TypeCDS, dns.TypeDLV, dns.TypeTA:
		f.take(3)
		f.digest("digest", 1, map[int]int{1: 20, 2: 32, 4: 48})
	case dns.TypeSSHFP:
		f.take(1)
		f.digest("fingerprint", 1, map[int]int{1: 20, 2: 32})
	case dns.TypeZONEMD:
		f.take(5)
		f.digest("digest", 12, map[int]int{1: 48, 2: 64})
	case dns.TypeTLSA, dns.TypeSMIMEA:
		f.take(3)
		f.some("certificate data")
	case dns.TypeCERT:
		f.take(5)
		f.some("certificate")
	case dns.TypeDNSKEY, dns.TypeCDNSKEY, dns.TypeKEY, dns.TypeRKEY:
		f.key(t)
	case dns.TypeSIG:
		f.require(f.uint16() != 0, "a signature of type 0 belongs into a message, not into a zone")
		f.take(16)
		f.name()
		f.some("signature")
	case dns.TypeNXT:
		f.name()
		b := f.all()
		f.require(len(b) == 0 || (b[0]&0x80 == 0 && len(b) <= 16 && b[len(b)-1] != 0), "the list of types is not valid")
	case dns.TypeIPSECKEY:
		f.gateway(f.take(3)[1])
		f.some("key")
	case dns.TypeAMTRELAY:
		kind := f.take(2)[1]
		f.require(!losesRelay(kind), lostRelay)
		if kind &^= discovery; kind <= dns.AMTRELAYHost {
			f.gateway(kind)
		} else {
			f.all()
		}
	case dns.TypeL32:
		f.take(6)
	case dns.TypeHIP:
		f.hip()
	case dns.TypeLOC:
		f.location()
	case dns.TypeSVCB, dns.TypeHTTPS:
		f.serviceBinding()
	case typeWKS:
		f.take(5)
		b := f.all()
		f.require(len(b) == 0 || (len(b) <= 8192 && b[len(b)-1] != 0), "the list of ports is not valid")
	case typeA6:
		f.a6()
	case dns.TypeATMA:
		const e164 = 1
		format := f.uint8()
		address := f.some("address")
		f.require(format != e164 || only(string(address), digits), "an E.164 address has only digits")
	case typeSINK:
		f.take(3)
		f.all()
	case typeDOA:
		f.take(9)
		f.text()
		f.all()
	case typeNSAP, typeHHIT, typeBRID:
		f.some("data")
	default:
		f.all()
	}
}

const (
	digits  = "0123456789"
	letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// only reports whether text consists only of the given characters.
func only(text, characters string) bool { return strings.Trim(text, characters) == "" }

// digest consumes a hash algorithm number and a digest. sizes maps the algorithms that secondaries support to their digest lengths
// in bytes.
func (f *fields) digest(what string, least int, sizes map[int]int) {
	function := f.uint8()
	value := f.some(what)
	size, known := sizes[function]
	f.require(!known || len(value) == size, "a %s of type %d needs %d hexadecimal digits, and this one has %d",
		what, function, 2*size, 2*len(value))
	f.require(len(value) >= least, "the %s needs at least %d hexadecimal digits", what, 2*least)
}

// key consumes a public key (RFC 4034, section 2 and appendix A.1.1).
func (f *fields) key(t uint16) {
	const noKey = 0xc000 // RFC 2535, section 3.1.2
	flags := f.uint16()
	algorithm := f.take(2)[1]
	f.require(t != dns.TypeRKEY || flags == 0, "the flags must be 0")
	if t == dns.TypeKEY && flags&noKey == noKey {
		return
	}
	f.require(f.more(), "the key is missing")
	if algorithm == dns.PRIVATEDNS {
		f.name()
	}
	f.all()
}

// gateway consumes the gateway of an IPSECKEY record (RFC 4025), or the relay of an AMTRELAY record.
func (f *fields) gateway(kind uint8) {
	switch kind {
	case dns.IPSECGatewayNone:
	case dns.IPSECGatewayIPv4:
		f.take(4)
	case dns.IPSECGatewayIPv6:
		f.take(16)
	case dns.IPSECGatewayHost:
		f.name()
	default:
		f.require(false, "the type of the gateway must be 0 to 3")
	}
}

const (
	discovery = 0x80 // the D bit, which shares a byte with the type of an AMTRELAY record's relay (RFC 8777)
	lostRelay = "the servers cannot store a relay together with the D bit (discovery optional): set that bit to 0"
)

// losesRelay reports whether an AMTRELAY record triggers a bug in the DNS library. kind is the second byte of the record's data.
// The library mistakes the D bit for a part of the relay type, and drops the relay field. It then can neither pack the record nor
// verify the signature of a message that contains the record.
func losesRelay(kind uint8) bool { return kind > discovery && kind <= discovery|dns.AMTRELAYHost }

// hip consumes the data of a HIP (host identity) record (RFC 8005).
func (f *fields) hip() {
	tag := int(f.take(2)[0])
	key := f.uint16()
	f.require(tag > 0 && key > 0, "the host identity tag or the key is missing")
	for f.take(tag + key); f.more(); {
		f.name()
	}
}

// location consumes the data of a LOC record (RFC 1876).
func (f *fields) location() {
	if f.uint8() != 0 { // only version 0 has a defined format
		f.all()
		return
	}
	for _, size := range f.take(3) {
		base, exponent := size>>4, size&15
		f.require(size == 0 || (base >= 1 && base <= 9 && exponent <= 9), "the size or a precision is out of range")
	}
	const origin, degree = 1 << 31, 3_600_000
	for _, limit := range []int64{90 * degree, 180 * degree} {
		angle := int64(binary.BigEndian.Uint32(f.take(4))) - origin
		f.require(max(angle, -angle) <= limit, "the latitude or the longitude is out of range")
	}
	f.take(4)
}

// a6 consumes the data of an A6 record: an IPv6 address suffix and the name of its prefix (RFC 2874).
func (f *fields) a6() {
	prefix := f.uint8()
	f.require(prefix <= 128, "the prefix can have 128 bits at most")
	if prefix < 128 {
		suffix := f.take(16 - prefix/8)
		f.require(suffix[0]>>(8-prefix%8) == 0, "the address has bits within the prefix")
	}
	if prefix > 0 {
		f.name()
	}
}
