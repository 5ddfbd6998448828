package trust

import (
	"crypto/x509"
	"slices"
	"time"

	"consul.internal/model/condition"
)

const (
	// MaxSkew is how far the clocks of two machines may differ. Beyond it, a machine cannot enrol, and an enrolled one reports a fault.
	MaxSkew = time.Hour
	// Backdate is how far a certificate's validity starts before the time of signing.
	// It allows for a hardware clock that is set to local time, or that has been stopped for days.
	Backdate = 7 * day
	// unsetClock is how far a machine's clock must be behind its enrolment time to be certainly wrong, for example in 1970.
	// A smaller difference may come from a clock that was ahead at the enrolment.
	unsetClock = 20 * 365 * day
)

// Anchors returns the roots with which a machine verifies its peers.
// The start of their validity is not checked, as RFC 5280 allows for trust anchors. Servers can reissue all other certificates after a
// clock is corrected, but creating a root requires a leader, and therefore working connections.
func (l *Ledger) Anchors(now time.Time) ([]*x509.Certificate, error) {
	roots, err := x509.ParseCertificates(slices.Concat(l.Trusted(now)...))
	for _, root := range roots {
		root.NotBefore = time.Time{}
	}
	return roots, err
}

// Clock holds the evidence that a clock is wrong.
type Clock struct {
	Starts     time.Time `json:",omitzero"` // when the machine's certificate and its intermediate are both valid
	RootStarts time.Time `json:",omitzero"`
	// Skew is how far this machine's clock is ahead of the clock of the server named in SkewTo.
	// Both fields are set only if the skew exceeds MaxSkew.
	Skew   time.Duration `json:",omitempty"`
	SkewTo string        `json:",omitempty"`
}

// Clock returns the dates of the machine's certificates.
func (id *Identity) Clock() (c Clock) {
	chain, err := x509.ParseCertificates(slices.Concat(id.Chain[:min(3, len(id.Chain))]...))
	if err == nil && len(chain) == 3 {
		c.Starts = slices.MaxFunc([]time.Time{chain[0].NotBefore, chain[1].NotBefore}, time.Time.Compare)
		c.RootStarts = chain[2].NotBefore
	}
	return c
}

// Conditions reports clocks that differ, and certificates that are not valid yet.
func (c Clock) Conditions() (l condition.List) {
	now, say := time.Now(), func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	if c.SkewTo != "" {
		direction := "ahead of"
		if c.Skew < 0 {
			direction = "behind"
		}
		l.Add(condition.ClockDiffers,
			"this machine's clock is %s %s that of server %s", c.Skew.Abs().Round(time.Minute), direction, c.SkewTo)
	}
	switch {
	case now.Before(c.Starts):
		l.Add(condition.CertificateNotYetValid,
			"this machine's certificate is not valid yet: it starts at %s, and the clock says %s", say(c.Starts), say(now))
	case now.Before(c.RootStarts):
		l.Add(condition.RootNotYetValid,
			"the root certificate is not valid yet: it starts at %s, and the clock says %s. Agents accept it anyway",
			say(c.RootStarts), say(now))
	}
	return l
}
