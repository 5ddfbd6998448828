package zonecopy

import (
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Bounds of the timers in a source's SOA record.
const (
	minInterval = 5 * time.Second
	maxRefresh  = time.Hour
	maxRetry    = 10 * time.Minute
	minExpire   = time.Minute
	// maxContactLag limits by how much the stored time of the last contact lags.
	maxContactLag = 6 * time.Hour
)

// timers are those of a zone's SOA record, within their bounds.
type timers struct{ refresh, retry, expire time.Duration }

// timersOf returns the least timers for a nil record.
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

// contactLag returns the age at which the stored time of the last contact is renewed. Together with the refresh interval it stays
// far below the expiry, so that a zone whose primary answers never expires.
func (t timers) contactLag() time.Duration { return min(t.expire/4, maxContactLag) }

// note enters a contact with a primary into a status.
func (t timers) note(status *dnszone.CopyStatus, contact time.Time) {
	status.Contact, status.Expires = dnszone.UnixTime(contact.Unix()), dnszone.UnixTime(contact.Add(t.expire).Unix())
}
