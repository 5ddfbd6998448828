package prepared

import (
	"errors"
	"time"

	"consul.internal/internal/fault"
)

// noteDenial remembers the outcome of a query that has no cached result, if that outcome means "no instance". Empty results are not
// cached, so each DNS query runs the prepared query again. But if the round trip exceeds Config.FarTimeout, every such run ends too
// late, and the name would be SERVFAIL for ever. The caller holds c.mu.
func (c *Cache) noteDenial(k key, a Answer, err error, asOf time.Time, version uint64) {
	empty := err == nil && len(a.Instances) == 0 && len(a.Unknown) == 0 && !a.NeedsFailover
	if c.entry(k) != nil || (!empty && !errors.Is(err, fault.NotFound)) {
		return
	}
	if len(c.denials) >= c.cfg.Names {
		clear(c.denials)
	}
	c.denials[k] = &entry{key: k, answer: a, asOf: asOf, version: version, late: true}
}

// denial returns the last result that noteDenial has remembered, or nil. An old result does not count if the view has seen its service
// change since (R1).
func (c *Cache) denial(k key) *entry {
	c.mu.Lock()
	e := c.denials[k]
	c.mu.Unlock()
	if e == nil || e.recent(c.cfg.Clock) || e.answer.Service == "" || c.cfg.source(k.datacenter, e.answer.Service).Version == e.version {
		return e
	}
	return nil
}
