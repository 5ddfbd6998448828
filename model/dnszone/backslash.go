package dnszone

import (
	"strings"

	"github.com/miekg/dns"
)

// EscapeBackslashes doubles the backslashes in an unpacked CAA or URI record, so that it packs back to the same bytes. miekg/dns
// does not escape these records' text when unpacking, but interprets escapes when packing.
func EscapeBackslashes(rr dns.RR) {
	switch rr := rr.(type) {
	case *dns.CAA:
		rr.Value = strings.ReplaceAll(rr.Value, `\`, `\\`)
	case *dns.URI:
		rr.Target = strings.ReplaceAll(rr.Target, `\`, `\\`)
	}
}
