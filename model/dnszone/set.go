package dnszone

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// DefaultTTL is the TTL in seconds of a record that is written without one.
const DefaultTTL = 60

// Key identifies a Set in its zone.
type Key struct {
	Name       string
	Type       Type
	Datacenter string // "" for all
}

func (k Key) String() string {
	text := Display(k.Name) + " " + k.Type.String()
	if k.Datacenter != "" {
		text += " in " + k.Datacenter
	}
	return text
}

func (k Key) compare(o Key) int {
	return cmp.Or(strings.Compare(k.Name, o.Name), cmp.Compare(k.Type, o.Type), strings.Compare(k.Datacenter, o.Datacenter))
}

// Set holds the records of one name and type. It is immutable once it is in a Zone or a Patch. In a Patch, a set without data is a
// deletion. The CBOR field names are short, because full names would make up most of an encoded zone.
type Set struct {
	Name        string `cbor:"n"`
	Type        Type   `cbor:"t"`
	Generated   bool   `cbor:"m,omitempty"` // a default SOA or NS record, which the user did not write
	TTL         uint32 `cbor:"l,omitempty"` // in seconds; an ALIAS uses the TTL of its target
	Datacenter  string `cbor:"c,omitempty"` // the only datacenter that serves the set; "" for all
	Data        []Data `cbor:"d,omitempty"`
	ModifyIndex uint64 `cbor:"i,omitempty"` // the zone's ModifyIndex after the last change to the set
}

// Data is the data of one record in wire format, without compression.
type Data []byte

func (s *Set) Key() Key { return Key{s.Name, s.Type, s.Datacenter} }

// Same reports whether two sets of one key have the same records. Either may be nil.
func (s *Set) Same(o *Set) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.TTL == o.TTL && s.Generated == o.Generated && slices.EqualFunc(s.Data, o.Data, func(a, b Data) bool { return bytes.Equal(a, b) })
}

// Has reports whether s contains the record d, ignoring the case of names in the data. s must be nil or come from a Zone or an
// Editor, which keep the data sorted.
func (s *Set) Has(d Data) bool {
	if s == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(s.Data, d, s.Type.compare)
	return found
}

// compare orders the data of two records.
func (t Type) compare(a, b Data) int {
	at := t.nameAt()
	if at < 0 || at > min(len(a), len(b)) {
		return bytes.Compare(a, b)
	}
	return cmp.Or(bytes.Compare(a[:at], b[:at]), catalog.CompareFold(string(a[at:]), string(b[at:])))
}

// Target returns the canonical name to which a CNAME, DNAME or ALIAS leads.
func (s *Set) Target() string { return catalog.Fold(s.Type.Target(s.Data[0])) }

// Target returns the name in the data of a record such as NS, MX or SRV, as it was written, or "".
func (t Type) Target(d Data) string {
	if t.nameAt() < 0 {
		return ""
	}
	name, _, _ := dns.UnpackDomainName(d, t.nameAt()) // "" on error
	return name
}

// RRs returns the records with the given owner. The caller may modify them.
func (s *Set) RRs(owner string) []dns.RR {
	out := make([]dns.RR, len(s.Data))
	for i, d := range s.Data {
		out[i] = s.Type.rr(owner, s.TTL, d)
	}
	return out
}

func (t Type) rr(owner string, ttl uint32, d Data) dns.RR {
	h := dns.RR_Header{Name: owner, Rrtype: uint16(t), Class: dns.ClassINET, Ttl: ttl, Rdlength: uint16(len(d))}
	rr, _, err := dns.UnpackRRWithHeader(h, d, 0)
	if err != nil { // a later version of the library may be stricter
		return &dns.RFC3597{Hdr: h, Rdata: fmt.Sprintf("%x", d)}
	}
	EscapeBackslashes(rr)
	return rr
}

// Text returns the data of a record in zone file syntax.
func (t Type) Text(d Data) string {
	if t == ALIAS {
		return t.Target(d)
	}
	rr := t.rr(".", 0, d)
	text := strings.TrimPrefix(rr.String(), rr.Header().String())
	switch rr := rr.(type) {
	case *dns.CERT:
		text = certificateText(rr, text)
	case *dns.A, *dns.CNAME, *dns.PTR, *dns.NS:
		return text
	}
	again, err := t.ParseData(text)
	if err != nil || !bytes.Equal(again, d) { // the library cannot print all data
		return strings.TrimSpace(fmt.Sprintf(`\# %d %x`, len(d), d))
	}
	return text
}

// Texts returns the Text of each record.
func (s *Set) Texts() []string {
	out := make([]string, len(s.Data))
	for i, d := range s.Data {
		out[i] = s.Type.Text(d)
	}
	return out
}

// ParseData is the inverse of Text. Names in the text are fully qualified, with or without the final dot.
func (t Type) ParseData(text string) (Data, error) { return t.ParseDataIn(text, ".") }

// ParseDataIn is like ParseData, but a name without a final dot is relative to an origin.
func (t Type) ParseDataIn(text, origin string) (Data, error) {
	as := t
	if t == ALIAS {
		as = CNAME
	}
	bad := func(why any) error {
		return fault.Newf(fault.Invalid, "%.100q is not the data of a record of type %s: %v", text, t, why)
	}
	if strings.ContainsAny(text, "\r\n") {
		return nil, bad("it has a line break")
	}
	if err := checkEscapes(text); err != nil {
		return nil, bad(err)
	}
	rest, value, err := t.cutValue(text)
	if err != nil {
		return nil, bad(err)
	}
	p := dns.NewZoneParser(strings.NewReader(". 0 IN "+as.String()+" "+t.respell(rest)+"\n"), origin, "")
	rr, ok := p.Next()
	switch {
	case p.Err() != nil && uint16(t) == dns.TypeA:
		return nil, bad("write an IPv4 address, such as 192.0.2.1")
	case p.Err() != nil && uint16(t) == dns.TypeAAAA:
		return nil, bad("write an IPv6 address, such as 2001:db8::1")
	case p.Err() != nil && t.hasMappedHint(text):
		return nil, bad("the servers cannot store an IPv4 or IPv4-mapped address in ipv6hint; put it into ipv4hint")
	case p.Err() != nil:
		why, _, _ := strings.Cut(strings.TrimPrefix(p.Err().Error(), "dns: "), " at line: ")
		if strings.HasPrefix(why, ": ") { // the library drops the reason for a parameter of SVCB or HTTPS
			why = "a parameter has no valid value"
		}
		if field, ok := strings.CutPrefix(why, "bad "+as.String()+" "); ok {
			why = "it has no valid " + field
		}
		return nil, bad(why)
	case !ok || strings.TrimSpace(text) == "":
		return nil, bad("it is empty")
	case p.Comment() != "":
		return nil, bad("a semicolon would begin a comment; put the text into quotes")
	}
	if err := t.checkFields(text); err != nil {
		return nil, bad(err)
	}
	if strings.Contains(text, `\#`) && isGeneric(wordsOf(text)) { // the library has unpacked the data
		EscapeBackslashes(rr)
	}
	if csync, ok := rr.(*dns.CSYNC); ok {
		slices.Sort(csync.TypeBitMap) // the library can pack only a sorted list of types
	}
	d, err := DataOf(rr)
	if err != nil {
		return nil, bad(err)
	}
	return append(d, value...), nil
}

// DataOf returns the data of rr in wire format. Packing modifies the header of rr.
func DataOf(rr dns.RR) (Data, error) {
	wire := make([]byte, dns.Len(rr)+1)
	end, err := dns.PackRR(rr, wire, 0, nil, false)
	if err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	return bytes.Clone(wire[end-int(rr.Header().Rdlength) : end]), nil
}

// SetOf returns a set with one record, for all datacenters.
func SetOf(rr dns.RR) (*Set, error) {
	h := rr.Header()
	name, err := ParseName(h.Name)
	if err != nil {
		return nil, err
	}
	d, err := DataOf(rr)
	return &Set{Name: name, Type: Type(h.Rrtype), TTL: h.Ttl, Data: []Data{d}}, err
}

// Size returns about how many bytes the set takes in a message.
func (s *Set) Size() int {
	n := len(s.Name) + len(s.Datacenter)
	for _, d := range s.Data {
		n += d.size()
	}
	return n
}

func (d Data) size() int {
	const header = 12
	return header + len(d)
}

// sum returns the set's contribution to Zone.Sum.
func (s *Set) sum() uint64 {
	b := append(append(append(make([]byte, 0, 128), s.Name...), 0), s.Datacenter...)
	flags := uint64(s.Type)<<32 | uint64(s.TTL)
	if s.Generated {
		flags |= 1 << 48
	}
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(b, 0), flags), s.ModifyIndex)
	for _, d := range s.Data {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(d))), d...)
	}
	return sumOf(b)
}

func sumOf(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}
