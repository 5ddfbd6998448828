package authdns

import (
	"slices"
	"sort"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// Room limits the size of a reply.
type Room struct {
	Size    int  // in bytes, without the OPT record
	Answers int  // maximum answer records; a CNAME chain plus one record is always allowed
	Plain   bool // measure Size as if names were uncompressed
}

// Limits for the size of replies.
const (
	// PlainSize is the maximum size of a UDP message without EDNS (RFC 1035, section 4.2.1).
	PlainSize = 512
	// maxUDP is the maximum payload of an IPv4 datagram (65,507 bytes), less some space for
	// tunnel headers.
	maxUDP = 65467
	// maxTCP is the maximum length over TCP, less an OPT record.
	maxTCP = 65535 - 12
	// maxPlainAnswers is the upper limit of udp_answer_limit. Old stub resolvers expect few
	// records.
	maxPlainAnswers = 8
	// maxAnswers and maxSRV limit the work for one message. More records do not fit into 64
	// KiB: an A record has 16 bytes, an SRV record at least 40.
	maxAnswers = 4096
	maxSRV     = 1024
)

// RoomUDP returns the limits for a UDP reply. The size argument is the query's EDNS UDP size, or
// 0 without EDNS. The limit argument caps the answers in a 512-byte reply; 0 selects the default.
func RoomUDP(size, limit int) Room {
	r := Room{Size: min(max(size, PlainSize), maxUDP), Answers: maxAnswers, Plain: size == 0}
	if r.Size == PlainSize {
		r.Answers = maxPlainAnswers
		if limit > 0 {
			r.Answers = min(limit, maxPlainAnswers)
		}
	}
	return r
}

// Uncounted returns r without the udp_answer_limit cap, so that only the size limits the answer. The size is measured with name
// compression, as other DNS servers measure it.
func (r Room) Uncounted() Room { return Room{Size: r.Size, Answers: maxAnswers} }

// RoomTCP returns the limits for a reply over TCP.
func RoomTCP(qtype uint16) Room {
	if qtype == dns.TypeSRV {
		return Room{Size: maxTCP, Answers: maxSRV}
	}
	return Room{Size: maxTCP, Answers: maxAnswers}
}

// Fit removes whole records from m until it fits: first the authority section and additional TXT records, then answers along with
// their addresses.
//
// cut reports whether answers were removed. empty reports whether the remainder is useless: it has nothing but CNAMEs, or is a
// referral or negative answer that lost required records. If empty is true, the caller must set the TC flag.
func Fit(m *dns.Msg, room Room) (cut, empty bool) {
	if room.Plain {
		defer func(c bool) { m.Compress = c }(m.Compress)
		m.Compress = false
	}
	all, extra := m.Answer, m.Extra
	chain := CountCNAMEs(all)
	if limit := max(room.Answers, chain+1); len(all) > limit {
		cut = true
		all = all[:limit]
		m.Answer, m.Extra = all, addressesOf(all, extra)
	}
	if fits(m, room.Size) {
		return cut, false
	}
	if len(all) == 0 && len(m.Ns) > 0 {
		cut = !fitAuthority(m, room.Size)
		return cut, cut
	}
	m.Ns = nil
	if dropText(m, room.Size) {
		return cut, false
	}
	extra = m.Extra
	// Find the largest number of answers that fits.
	n := sort.Search(len(all), func(k int) bool {
		m.Answer, m.Extra = all[:k+1], addressesOf(all[:k+1], extra)
		return m.Len() > room.Size
	})
	if n > 0 {
		m.Answer, m.Extra = all[:n], addressesOf(all[:n], extra)
		return true, n <= chain
	}
	// Not even the first answer fits with all its addresses: keep as many of them as fit.
	m.Answer = all[:min(1, len(all))]
	extra = addressesOf(m.Answer, extra)
	k := sort.Search(len(extra), func(k int) bool {
		m.Extra = extra[:k+1]
		return m.Len() > room.Size
	})
	m.Extra = extra[:k]
	if m.Len() <= room.Size {
		return cut || len(all) > 1, len(all) > 1 && chain > 0
	}
	m.Answer, m.Extra = nil, nil
	return true, true
}

// fits reports whether m fits in size bytes. It checks the uncompressed length first, which is much cheaper to compute and
// usually fits.
func fits(m *dns.Msg, size int) bool {
	plain := *m
	plain.Compress = false
	return plain.Len() <= size || (m.Compress && m.Len() <= size)
}

// fitAuthority shortens a referral or a negative answer, and reports whether it is still complete. Of the additional records, only
// the glue within the delegated domain is required (RFC 9471, section 3).
func fitAuthority(m *dns.Msg, size int) (complete bool) {
	domain := ""
	for _, rr := range m.Ns {
		if rr.Header().Rrtype == dns.TypeNS {
			domain = catalog.Fold(rr.Header().Name)
		}
	}
	m.Extra = slices.DeleteFunc(slices.Clone(m.Extra), func(rr dns.RR) bool {
		h := rr.Header()
		return domain == "" || !dnszone.Type(h.Rrtype).IsAddress() || !dnszone.Within(catalog.Fold(h.Name), domain)
	})
	if m.Len() <= size {
		return true
	}
	if m.Extra = nil; m.Len() > size {
		m.Ns = nil
	}
	return false
}

// CountCNAMEs returns the number of CNAME records at the start of the answers.
func CountCNAMEs(answers []dns.RR) int {
	for i, rr := range answers {
		if rr.Header().Rrtype != dns.TypeCNAME {
			return i
		}
	}
	return len(answers)
}

// dropText removes TXT records from the end of the additional section until m fits in size
// bytes, and reports whether it succeeded.
func dropText(m *dns.Msg, size int) bool {
	all, texts := m.Extra, 0
	for _, rr := range all {
		if rr.Header().Rrtype == dns.TypeTXT {
			texts++
		}
	}
	// Drop as few as possible, or all if that is not enough.
	drop := sort.Search(texts, func(drop int) bool {
		m.Extra = withTexts(all, texts-drop)
		return m.Len() <= size
	})
	m.Extra = withTexts(all, texts-drop)
	return m.Len() <= size
}

// withTexts returns a copy of the records with the number of TXT records limited to keep.
func withTexts(all []dns.RR, keep int) []dns.RR {
	out := make([]dns.RR, 0, len(all))
	for _, rr := range all {
		if rr.Header().Rrtype == dns.TypeTXT {
			if keep == 0 {
				continue
			}
			keep--
		}
		out = append(out, rr)
	}
	return out
}

// addressesOf returns the records in extra that resolve the answers' targets, following CNAMEs.
// It omits TXT records.
func addressesOf(answers, extra []dns.RR) []dns.RR {
	if len(extra) == 0 {
		return nil
	}
	wanted := make(map[string]bool, len(answers))
	for _, rr := range answers {
		switch rr := rr.(type) {
		case *dns.SRV:
			wanted[catalog.Fold(rr.Target)] = true
		case *dns.NS:
			wanted[catalog.Fold(rr.Ns)] = true
		case *dns.PTR:
			wanted[catalog.Fold(rr.Ptr)] = true
		case *dns.SVCB:
			wanted[catalog.Fold(rr.Target)] = true
		case *dns.HTTPS:
			wanted[catalog.Fold(rr.Target)] = true
		default:
			wanted[catalog.Fold(rr.Header().Name)] = true
		}
	}
	var out []dns.RR
	for _, rr := range extra {
		if rr.Header().Rrtype == dns.TypeTXT || !wanted[catalog.Fold(rr.Header().Name)] {
			continue
		}
		switch rr := rr.(type) {
		case *dns.CNAME:
			wanted[catalog.Fold(rr.Target)] = true
		case *dns.SRV:
			wanted[catalog.Fold(rr.Target)] = true
		}
		out = append(out, rr)
	}
	return out
}
