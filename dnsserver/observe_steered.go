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

// maxLastResorts is how many services get a series of their own for answers from their last resort. Further ones share one.
const maxLastResorts = 256

// steeredCounts counts the answers of names with a traffic policy or a drain. Answers carry a fastpath.Label, whose numbers
// are positions in these arrays plus 1.
type steeredCounts struct {
	levels  [sources]atomic.Uint64
	resorts [maxLastResorts + 1]atomic.Uint64 // in the order of services

	mu       sync.Mutex
	services []string // ends with metrics.Overflow when it is full
}

// sources is the length of steer.Sources.
const sources = 8

// levelOf returns the Label.Level for a steer.Choice.Source.
func levelOf(source string) uint8 {
	all := [sources]string(steer.Sources())
	return uint8(slices.Index(all[:], source) + 1)
}

// labelOf returns the label of a reply. One without records has none, because no level has served it.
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

// number returns the Label.Service for a service.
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
