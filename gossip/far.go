package gossip

import (
	"net"
	"sync"
	"time"

	"consul.internal/internal/roundtrip"
)

// This file gives the probes of far members more time.
//
// memberlist has one probe interval for all members. After an unanswered packet it probes over a stream, which needs two round trips
// in what is left of that interval. On a far path, every lost packet would thus cause a suspicion. memberlist waits for the stream,
// so the transport extends the stream's limits by the member's slack. A near member has no slack.

// maxDistances bounds the table of estimates. A full table is cleared, and later dials fill it again.
const maxDistances = 4096

// distances holds the round trips to the members, as measured by dials. The nil value treats all members as near.
type distances struct {
	mu     sync.Mutex
	byAddr map[string]*roundtrip.Estimate
}

// to returns the estimate for an address.
func (d *distances) to(addr string) *roundtrip.Estimate {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byAddr[addr] == nil {
		if d.byAddr == nil || len(d.byAddr) >= maxDistances {
			d.byAddr = map[string]*roundtrip.Estimate{}
		}
		d.byAddr[addr] = new(roundtrip.Estimate)
	}
	return d.byAddr[addr]
}

// probeStream is the connection of a probe. It postpones memberlist's deadline.
type probeStream struct {
	net.Conn
	slack time.Duration
}

func (c probeStream) SetDeadline(t time.Time) error { return c.Conn.SetDeadline(t.Add(c.slack)) }
