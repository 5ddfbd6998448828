package reach

import (
	"sync"
	"time"
)

const (
	// MaxAddresses bounds a Table. A full table forgets an arbitrary address for each new one.
	MaxAddresses = 4096
	// maxGap is the longest pause between two failures that still count as one series, unless the Table has its own Gap.
	maxGap = 30 * time.Second
)

// Table holds the last Contact for each address. The zero value is ready for use.
type Table struct {
	// Gap is added to the pause that ends a series of failures. It is for attempts that are repeated rarely.
	Gap time.Duration

	mu      sync.Mutex
	entries map[string]entry
}

type entry struct {
	result      Result
	failures    int
	since, last time.Time
	worked      time.Time // the end of the last successful attempt
}

// Record stores the result of an attempt that has just ended. A failure is ignored if another attempt has succeeded meanwhile,
// because parallel dials cancel each other.
func (t *Table) Record(address string, began time.Time, r Result) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	e, known := t.entries[address]
	switch {
	case r.Outcome == OK:
		e.failures, e.worked = 0, now
	case e.worked.After(began):
		return
	case e.failures == 0 || began.Sub(e.last) > maxGap+t.Gap:
		e.failures, e.since = 1, began
	default:
		e.failures++
	}
	e.result, e.last = Result{r.Outcome, Clip(r.Detail)}, now
	if t.entries == nil {
		t.entries = map[string]entry{}
	}
	if !known && len(t.entries) >= MaxAddresses {
		for other := range t.entries {
			delete(t.entries, other)
			break
		}
	}
	t.entries[address] = e
}

// Get returns the contact with an address. Its Outcome is empty if the address has not been tried.
func (t *Table) Get(address string) Contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, known := t.entries[address]
	c := Contact{Address: address, Result: e.result, Failures: e.failures, Worked: !e.worked.IsZero()}
	if known {
		c.Age = time.Since(e.last)
	}
	if e.failures > 0 {
		c.Since, c.For = e.since, e.last.Sub(e.since)
	}
	return c
}

// WithOutcome returns the addresses whose last attempt has had the outcome, in no particular order.
func (t *Table) WithOutcome(o Outcome) (addresses []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for address, e := range t.entries {
		if e.result.Outcome == o {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
