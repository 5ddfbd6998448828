package tlsx

import (
	"crypto/x509"
	"slices"
	"time"
)

// AuthorityExpiry returns when the CA in ca_file or ca_path expires, or false if no CA is configured.
func (d *Protocol) AuthorityExpiry() (time.Time, bool) {
	end := d.load().authorityEnd
	return end, !end.IsZero()
}

// authorityExpiry returns the time at which this agent's certificate loses its last valid chain because a CA expires. Only CAs in
// the certificate's chains count, so an unrelated CA can neither hide an expiry nor raise a false alarm. If there is no chain, the
// result is the latest expiry of any CA.
func (l *parsedSettings) authorityExpiry(authorities []*x509.Certificate, now time.Time) time.Time {
	if len(authorities) == 0 {
		return time.Time{}
	}
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var limits []*x509.Certificate // the first CA to expire in each chain
	if l.cert != nil {
		chains, _ := l.chains(l.cert.Certificate, "", x509.ExtKeyUsageAny, now) // warn reports the error
		for _, chain := range chains {
			limits = append(limits, slices.MinFunc(chain[min(1, len(chain)-1):], byExpiry))
		}
	}
	if len(limits) == 0 {
		limits = authorities
	}
	return slices.MaxFunc(limits, byExpiry).NotAfter
}
