package dnszone

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/miekg/dns"
)

// serviceBinding consumes the data of an SVCB or HTTPS record (RFC 9460). The DNS library has already checked the order of the
// keys, and the sizes of ports and addresses.
func (f *fields) serviceBinding() {
	f.take(2)
	f.name()
	var keys, mandatory []dns.SVCBKey
	for f.more() {
		key := dns.SVCBKey(f.uint16())
		value := &fields{rest: f.take(f.uint16())}
		keys = append(keys, key)
		switch key {
		case dns.SVCB_MANDATORY:
			mandatory = value.mandatoryKeys()
		case dns.SVCB_ALPN:
			for first := true; first || value.more(); first = false {
				value.require(value.more() && value.text() != "", "a protocol is empty")
			}
		case dns.SVCB_NO_DEFAULT_ALPN:
			value.require(slices.Contains(keys, dns.SVCB_ALPN), "it needs alpn too")
		case dns.SVCB_DOHPATH:
			value.require(validDoHPath(string(value.all())), "it must be a path with the variable dns, such as /dns-query{?dns}")
		}
		f.require(value.err == nil, "the parameter %s is not valid: %v", key, value.err)
	}
	for _, key := range mandatory {
		_, found := slices.BinarySearch(keys, key)
		f.require(found, "mandatory lists %s, which the record lacks: add that parameter", key)
	}
}

// hasMappedHint reports whether the text of a record has an IPv4 address in ipv6hint. BIND accepts the mapped form, but the DNS library
// cannot unpack it, which would break transfers and updates.
func (t Type) hasMappedHint(text string) bool {
	_, hints, _ := strings.Cut(text, "ipv6hint=")
	hints, _, _ = strings.Cut(hints, " ")
	mapped := slices.ContainsFunc(strings.Split(strings.Trim(hints, `"`), ","), func(hint string) bool {
		a, err := netip.ParseAddr(hint)
		return err == nil && a.Unmap().Is4()
	})
	return mapped && (uint16(t) == dns.TypeSVCB || uint16(t) == dns.TypeHTTPS)
}

// mandatoryKeys consumes the value of the parameter "mandatory".
func (f *fields) mandatoryKeys() (keys []dns.SVCBKey) {
	f.require(f.more(), "it lists no key")
	for last := dns.SVCB_MANDATORY; f.more(); {
		key := dns.SVCBKey(f.uint16())
		f.require(key > last, "it lists itself, or a key twice")
		keys, last = append(keys, key), key
	}
	return keys
}

// validDoHPath reports whether a path is a relative URI template (RFC 6570) with the variable "dns" (RFC 9461, section 5).
func validDoHPath(path string) bool {
	if !strings.HasPrefix(path, "/") || !utf8.ValidString(path) || strings.ContainsRune(path, 0) {
		return false
	}
	if _, err := url.PathUnescape(path); err != nil {
		return false
	}
	hasDNS := false
	for _, part := range strings.Split(path, "{")[1:] {
		expression, _, closed := strings.Cut(part, "}")
		if !closed || expression == "" {
			return false
		}
		if only(expression[:1], "+#./;?&") { // the operator
			expression = expression[1:]
		}
		for variable := range strings.SplitSeq(expression, ",") {
			name, length, limited := strings.Cut(variable, ":")
			if !limited {
				name = strings.TrimSuffix(name, "*")
			} else if length == "" || length[0] == '0' || len(length) > 4 || !only(length, digits) {
				return false
			}
			if name == "" || !only(name, letters+digits+"_%") {
				return false
			}
			hasDNS = hasDNS || name == "dns"
		}
	}
	return hasDNS
}
