package transfer

import (
	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
)

// warnOfExcess logs the first name in the agent's domain that has more records of one type than BIND accepts. It logs because there
// may be no API response to put the warning in: agents register services in the background, and a check that starts passing also
// adds records.
func (f *updater) warnOfExcess(sorted []record) {
	for i := dnszone.BINDLimit; i < len(sorted) && !f.excessLogged; i++ {
		if !sorted[i].sameSet(sorted[i-dnszone.BINDLimit]) {
			continue
		}
		if rr := sorted[i].unpack(); rr != nil {
			f.excessLogged = true
			f.s.deps.Logger.Warn("a name has so many records of one type that a BIND secondary rejects the whole zone by default; "+
				condition.RecordSetLarge.Next(), zap.String("zone", dnszone.Display(f.builder.names.domain)),
				zap.String("name", dnszone.Display(rr.Header().Name)), zap.Stringer("type", dns.Type(rr.Header().Rrtype)),
				zap.Int("limit", dnszone.BINDLimit))
		}
	}
}
