package transfer

import (
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// kind classifies a record's owner name. It determines the alternative names under which the
// record is also published.
type kind byte

const (
	kindApex    kind = 'x'
	kindService kind = 's'
	kindNode    kind = 'n'
	kindFree    kind = 'f' // user-defined name below the agent's domain
	kindAddr    kind = 'a' // name that encodes an address, the target of SRV records
)

// record is an uncompressed wire-format record, stored under its shortest owner name. A string
// takes far less memory than a dns.RR and is comparable.
type record string

func pack(rr dns.RR) (record, bool) {
	buf := make([]byte, dns.Len(rr)+1) // Len can be one too small for the root
	n, err := dns.PackRR(rr, buf, 0, nil, false)
	return record(buf[:max(n, 0)]), err == nil
}

// unpack decodes a record. It never fails for a result of pack.
func (r record) unpack() dns.RR {
	rr, _, err := dns.UnpackRR([]byte(r), 0)
	if err != nil {
		return nil
	}
	dnszone.EscapeBackslashes(rr)
	return rr
}

// sameSet reports whether two records have the same owner and type.
func (r record) sameSet(o record) bool {
	const rootAndType = 3
	end := 0
	for r[end] != 0 {
		end += 1 + int(r[end])
	}
	return strings.HasPrefix(string(o), string(r[:end+rootAndType]))
}

// recordSet holds the sorted records for one name. It is immutable.
type recordSet struct {
	records []record
	targets []record // sorted kindAddr records, which may be shared with other sets
	refs    int      // for kindAddr: number of sets that share the record
}

// difference returns the records only in old and those only in next. Both must be sorted.
func difference(old, next []record) (removed, added []record) {
	for len(old) > 0 || len(next) > 0 {
		switch {
		case len(next) == 0 || (len(old) > 0 && old[0] < next[0]):
			removed, old = append(removed, old[0]), old[1:]
		case len(old) == 0 || next[0] < old[0]:
			added, next = append(added, next[0]), next[1:]
		default:
			old, next = old[1:], next[1:]
		}
	}
	return removed, added
}

// names generates a record's owner names: the short form, the datacenter-qualified form and, for
// SRV records, the RFC 2782 forms.
type names struct {
	domain     string // lower case and fully qualified
	datacenter string // case-folded; "" if it cannot appear unambiguously in a DNS name
}

func (n *names) each(k kind, r record, yield func(dns.RR) bool) bool {
	rr := r.unpack()
	if rr == nil {
		return true
	}
	if !yield(rr) {
		return false
	}
	if k != kindService && k != kindNode {
		return true
	}
	owner := rr.Header().Name
	if !n.withDatacenter(rr, owner, k, yield) {
		return false
	}
	if rr.Header().Rrtype != dns.TypeSRV {
		return true
	}
	what, _, _ := strings.Cut(owner, "."+labelService+".")
	labels := strings.Split(what, ".")
	proto := "tcp"
	switch {
	case len(labels) > 2:
		return true
	case len(labels) == 2:
		proto = labels[0]
		if proto == "tcp" || strings.HasPrefix(proto, "_") {
			return true
		}
	}
	owner = "_" + labels[len(labels)-1] + "._" + proto + "." + labelService + "." + n.domain
	return yield(under(rr, owner)) && n.withDatacenter(rr, owner, k, yield)
}

func (n *names) withDatacenter(rr dns.RR, owner string, k kind, yield func(dns.RR) bool) bool {
	if n.datacenter == "" {
		return true
	}
	label := labelService
	if k == kindNode {
		label = labelNode
	}
	what := strings.TrimSuffix(owner, "."+label+"."+n.domain)
	return yield(under(rr, what+"."+label+"."+n.datacenter+"."+n.domain))
}

// under returns a copy of rr with the given owner name.
func under(rr dns.RR, owner string) dns.RR {
	c := dns.Copy(rr)
	c.Header().Name = owner
	return c
}

func sorted(rs []record) []record {
	slices.Sort(rs)
	return slices.Clip(slices.Compact(rs))
}
