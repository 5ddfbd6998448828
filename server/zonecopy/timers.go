package zonecopy

import (
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Limits to which the timers in a primary's SOA record are clamped.
const (
	minInterval = 5 * time.Second
	maxRefresh  = time.Hour
	maxRetry    = 10 * time.Minute
	minExpire   = time.Minute
	// maxContactLag limits how outdated the stored time of the last contact with a primary may be.
	maxContactLag = 6 * time.Hour
)

// timers holds a zone's SOA timers, clamped to the limits above.
type timers struct{ refresh, retry, expire time.Duration }

// timersOf returns the clamped timers of soa, or the minimum values if soa is nil.
func timersOf(soa *dns.SOA) timers {
	if soa == nil {
		soa = new(dns.SOA)
	}
	seconds := func(n uint32) time.Duration { return time.Duration(n) * time.Second }
	t := timers{expire: max(seconds(soa.Expire), minExpire)}
	t.refresh = max(min(seconds(soa.Refresh), maxRefresh, t.expire/4), minInterval)
	t.retry = max(min(seconds(soa.Retry), maxRetry, t.refresh), minInterval)
	return t
}

// contactLag returns how often the time of the last contact with a zone's primary must be stored. The lag plus the SOA refresh
// interval is well below the SOA expire time, so a zone never expires while its primary answers.
func (t timers) contactLag() time.Duration { return min(t.expire/4, maxContactLag) }

// note records in status the time of a contact with a primary, and the resulting expiry time.
func (t timers) note(status *dnszone.CopyStatus, contact time.Time) {
	status.Contact, status.Expires = dnszone.UnixTime(contact.Unix()), dnszone.UnixTime(contact.Add(t.expire).Unix())
}
