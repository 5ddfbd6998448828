package authdns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/view"
)

// Verdicts explains, for each of many instances, whether one reply includes it.
type Verdicts struct {
	z              *Zone
	qtype          uint16
	sent           *dns.Msg
	whole          *Reply
	inSent, inFull recordSet
}

// Verdicts returns the Verdicts for a reply as it was sent. The whole argument is the same reply before truncation.
func (z *Zone) Verdicts(qtype uint16, sent *dns.Msg, whole *Reply) *Verdicts {
	return &Verdicts{z, qtype, sent, whole, newRecordSet(sent.Answer), newRecordSet(whole.Answer)}
}

// Of reports whether the reply includes instance i of svc, and explains why.
func (v *Verdicts) Of(ctx context.Context, name Name, svc *view.Service, i *catalog.Instance) (bool, string) {
	if why := cmp.Or(v.z.Excluded(name, svc, i), whyDrained(&v.whole.Choice, i)); why != "" {
		return false, why
	}
	return v.OfCandidate(ctx, name, i)
}

// OfCandidate is like Of but skips the eligibility checks made by Zone.Excluded.
func (v *Verdicts) OfCandidate(ctx context.Context, name Name, i *catalog.Instance) (bool, string) {
	records, whole, answers := v.z.records(ctx, name, v.qtype, i), v.whole, len(v.sent.Answer)
	in := func(set recordSet) bool {
		return slices.ContainsFunc(records, func(rr dns.RR) bool {
			return set.has(rr) || (whole.Source != "" && set.hasUnweighted(rr)) // a traffic policy changes SRV weights
		})
	}
	switch {
	case name.Instance != "" || v.qtype == dns.TypePTR:
		return answers > 0, "it is healthy"
	case len(records) == 0:
		return false, noRecord
	case in(v.inSent):
		return true, "it is healthy"
	case whole.Own != nil && whole.Own.Flatten != "" && in(v.inFull):
		return answers > 0, "it is healthy, and its host name was looked up"
	case whole.Draw != nil:
		return false, "it is healthy; the traffic policy has drawn others for this answer"
	case isCNAME(records[0]) && !in(v.inFull):
		return false, hostNameUnused
	case whole.Limited:
		return false, fmt.Sprintf("the service's definition allows %d answers; others were selected", answers)
	case v.sent.Truncated || (in(v.inFull) && len(whole.Answer) > answers):
		return false, fmt.Sprintf("the message has room for %d answers; others were selected", answers)
	}
	return false, fmt.Sprintf("a_record_limit allows %d answers; others were selected", answers)
}

// recordSet groups the records of an answer by endpointOf, so that a search compares only a few of them.
type recordSet map[string][]dns.RR

func newRecordSet(list []dns.RR) recordSet {
	set := make(recordSet, len(list))
	for _, rr := range list {
		key := endpointOf(rr)
		set[key] = append(set[key], rr)
	}
	return set
}

// endpointOf returns a text that equal records share, whatever their weights.
func endpointOf(rr dns.RR) string {
	switch rr := rr.(type) {
	case *dns.A:
		return string(rr.A.To16())
	case *dns.AAAA:
		return string(rr.AAAA.To16())
	case *dns.SRV:
		return catalog.Fold(rr.Target)
	case *dns.SVCB:
		return catalog.Fold(rr.Target)
	case *dns.HTTPS:
		return catalog.Fold(rr.Target)
	case *dns.TXT:
		return fmt.Sprint(rr.Txt)
	}
	return ""
}

func (s recordSet) has(rr dns.RR) bool {
	return slices.ContainsFunc(s[endpointOf(rr)], func(other dns.RR) bool { return dns.IsDuplicate(rr, other) })
}

// hasUnweighted is like has, but ignores the weight of an SRV record, which depends on the other records in the answer.
func (s recordSet) hasUnweighted(rr dns.RR) bool {
	srv, ok := rr.(*dns.SRV)
	if !ok {
		return s.has(rr)
	}
	return slices.ContainsFunc(s[endpointOf(rr)], func(rr dns.RR) bool {
		other, ok := rr.(*dns.SRV)
		return ok && other.Target == srv.Target && other.Port == srv.Port
	})
}
