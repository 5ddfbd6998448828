package dnszone

import (
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// Type is the type of a record. Its text is the usual name, such as "AAAA", or "TYPE65280" (RFC 3597).
type Type uint16

// Record types that need special handling.
const (
	NS    = Type(dns.TypeNS)
	CNAME = Type(dns.TypeCNAME)
	SOA   = Type(dns.TypeSOA)
	DNAME = Type(dns.TypeDNAME)
	// ALIAS gives a name the addresses and SRV records of a name in the catalog. Its number is from the private range, and is
	// never sent in a DNS message.
	ALIAS Type = 65401
)

// ParseType returns the type with the given name, in any case.
func ParseType(text string) (Type, error) {
	name := strings.ToUpper(text)
	if name == "ALIAS" {
		return ALIAS, nil
	}
	if t, ok := dns.StringToType[name]; ok {
		return Type(t), nil
	}
	if digits, ok := strings.CutPrefix(name, "TYPE"); ok {
		if n, err := strconv.ParseUint(digits, 10, 16); err == nil {
			return Type(n), nil
		}
	}
	return 0, fault.Newf(fault.Invalid, "%.40q is not a record type: use A, AAAA, ALIAS, CNAME, MX, TXT or another one", text)
}

func (t Type) String() string {
	if t == ALIAS {
		return "ALIAS"
	}
	if uint16(t) == dns.TypeReserved { // the library prints a name for this type that it cannot parse
		return "TYPE65535"
	}
	return dns.Type(t).String()
}

func (t Type) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t *Type) UnmarshalText(text []byte) (err error) {
	*t, err = ParseType(string(text))
	return err
}

// IsSignature reports whether a DNSSEC signer generates the records of this type. Such records would be outdated by the zone's next
// change.
func (t Type) IsSignature() bool {
	switch uint16(t) {
	case dns.TypeRRSIG, dns.TypeNSEC, dns.TypeNSEC3, dns.TypeNSEC3PARAM:
		return true
	}
	return false
}

// IsMeta reports whether the type occurs only in messages, and never in a zone (RFC 6895, section 3.1).
func (t Type) IsMeta() bool { return t == 0 || uint16(t) == dns.TypeOPT || (t >= 128 && t <= 255) }

func (t Type) obsolete() bool { return uint16(t) == dns.TypeMD || uint16(t) == dns.TypeMF }

// IsAddress reports whether the type is A or AAAA.
func (t Type) IsAddress() bool { return uint16(t) == dns.TypeA || uint16(t) == dns.TypeAAAA }

// ByAlias reports whether an ALIAS record answers the queries of this type.
func (t Type) ByAlias() bool { return t.IsAddress() || uint16(t) == dns.TypeSRV }

// Single reports whether a name may have only one record of this type.
func (t Type) Single() bool { return t == CNAME || t == SOA || t == DNAME || t == ALIAS }

// Excludes reports whether t and o are different types that cannot coexist at one name.
func (t Type) Excludes(o Type) bool {
	switch {
	case t == o:
		return false
	case t == CNAME || o == CNAME:
		return true
	}
	return (t == ALIAS && o.ByAlias()) || (o == ALIAS && t.ByAlias())
}

// nameAt returns the offset of the target name in the data of a record, or -1. The name is the last field of the data.
func (t Type) nameAt() int {
	switch uint16(t) {
	case dns.TypeNS, dns.TypeCNAME, dns.TypePTR, dns.TypeDNAME, uint16(ALIAS):
		return 0
	case dns.TypeMX, dns.TypeKX, dns.TypeAFSDB:
		return 2
	case dns.TypeSRV:
		return 6
	}
	return -1
}
