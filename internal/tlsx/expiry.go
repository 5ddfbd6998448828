package tlsx

import (
	"crypto/x509"
	"slices"
	"time"
)

// AuthorityExpiry returns when the authority in ca_file or ca_path expires, or false if there is none.
func (d *Protocol) AuthorityExpiry() (time.Time, bool) {
	end := d.load().authorityEnd
	return end, !end.IsZero()
}

// authorityExpiry returns when this agent's certificate loses its last chain to one of the authorities. A newer
// authority beside the one in use thus hides no expiry, and a former one raises no alarm. Without such a
// chain, it returns the expiry of the authority that lasts longest.
func (l *loaded) authorityExpiry(authorities []*x509.Certificate, now time.Time) time.Time {
	if len(authorities) == 0 {
		return time.Time{}
	}
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var limits []*x509.Certificate // of each chain, the authority that expires first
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
