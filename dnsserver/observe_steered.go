package dnsserver

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"consul.internal/dnsserver/authdns"
	"consul.internal/dnsserver/fastpath"
	"consul.internal/internal/metrics"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// maxLastResorts is how many services get their own metric series for last-resort answers (failing instances served instead of
// NXDOMAIN). Further services share one overflow series.
const maxLastResorts = 256

// steeredCounts counts the answers for names with a traffic policy or a drain. Each answer carries a fastpath.Label, whose fields
// are 1-based indexes into levels and resorts.
type steeredCounts struct {
	levels  [sources]atomic.Uint64
	resorts [maxLastResorts + 1]atomic.Uint64 // last-resort answers, indexed like the services field

	mu       sync.Mutex
	services []string // ends with metrics.Overflow when it is full
}

// sources is the length of steer.Sources.
const sources = 8

// levelOf returns the 1-based position of source in steer.Sources, for use as fastpath.Label.Level.
func levelOf(source string) uint8 {
	all := [sources]string(steer.Sources())
	return uint8(slices.Index(all[:], source) + 1)
}

// labelOf returns the metric label for reply a. It returns the zero Label if no traffic policy or drain applies, or if the reply
// has no records.
func (c *steeredCounts) labelOf(a *authdns.Reply) (l fastpath.Label) {
	if a.Source == "" || len(a.Answer) == 0 {
		return l
	}
	l.Level = levelOf(a.Source)
	if a.Source == steer.LastResort {
		l.Service = c.number(catalog.Fold(a.Choice.Used[0].Service))
	}
	return l
}

// number returns the 1-based position of service in c.services, adding it if necessary. The result is used as
// fastpath.Label.Service.
func (c *steeredCounts) number(service string) uint16 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.services, service); i >= 0 {
		return uint16(i + 1)
	}
	if len(c.services) == maxLastResorts {
		service = metrics.Overflow
	}
	if len(c.services) <= maxLastResorts {
		c.services = append(c.services, strings.Clone(service))
	}
	return uint16(len(c.services))
}

// add counts n answers.
func (c *steeredCounts) add(l fastpath.Label, n uint64) {
	if l.Level > 0 {
		c.levels[l.Level-1].Add(n)
	}
	if l.Service > 0 {
		c.resorts[l.Service-1].Add(n)
	}
}

func (c *steeredCounts) publish(r *metrics.Registry) {
	for i, level := range steer.Sources() {
		r.Counter(metrics.DNSSteered, metrics.Label{Name: "level", Value: level}).Reach(c.levels[i].Load())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, service := range c.services {
		r.Counter(metrics.DNSLastResort, metrics.Label{Name: "service", Value: service}).Reach(c.resorts[i].Load())
	}
}
