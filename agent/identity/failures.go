package identity

import (
	"net/netip"
	"sync"
	"time"
)

// A source may fail maxFailures times within failureWindow. Sources beyond maxSources share one count.
const (
	maxFailures   = 10
	failureWindow = time.Minute
	maxSources    = 4096
)

// failures counts the refused enrolments of each source. Successful ones are not limited, because many machines can be behind one NAT.
type failures struct {
	mu     sync.Mutex
	since  time.Time
	counts map[netip.Prefix]int
}

// source returns the key of a host:port in f.counts. An IPv6 host can use all addresses of its /64. The caller holds f.mu.
func (f *failures) source(from string) netip.Prefix {
	if time.Since(f.since) >= failureWindow {
		f.since, f.counts = time.Now(), map[netip.Prefix]int{}
	}
	at, _ := netip.ParseAddrPort(from)
	addr := at.Addr().Unmap()
	source, _ := addr.Prefix(min(addr.BitLen(), 64))
	if f.counts[source] == 0 && len(f.counts) >= maxSources {
		return netip.Prefix{}
	}
	return source
}

func (f *failures) allow(from string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	source := f.source(from)
	return f.counts[source] < maxFailures
}

func (f *failures) add(from string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	source := f.source(from)
	f.counts[source]++
}
