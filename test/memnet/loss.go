package memnet

import (
	"net/netip"
	"time"
)

// This file models how Linux repairs a lost segment (RFC 8985).
//
// The acknowledgement of a later segment reveals the loss, and the sender repeats the segment without backoff. If no such
// acknowledgement comes, a timer repeats it: once as a probe, and then after timeouts that double. After the first timeout, the sender
// holds later segments back, so they no longer help.
//
// For example, a segment is lost three times on a round trip of 700 ms. It is 3.3 s late if the sender writes every 0.4 s, and 4.8 s
// late on a quiet stream. TestStallsFollowLinux has the measured figures.
//
// A segment's arrival is first computed from the timer alone. Each later segment may then bring it forward.

// mostLosses caps the consecutive losses of one segment. At 50 % loss, eight in a row happen less than once in 250.
const mostLosses = 8

// repair is the sender's state for a lost segment.
type repair struct {
	roundTrip time.Duration
	losses    int       // transmissions that will be lost, including the latest one
	sent      time.Time // time of the latest transmission, which may lie in the future
	repeated  bool      // the latest transmission is not the first one, so the timer sends no probe
	timeouts  int
}

// timer returns when the sender repeats the segment unasked. The variance of the round trip is fitted to the measurement.
func (r repair) timer() time.Time {
	rto := r.roundTrip + max(minRTO, r.roundTrip*7/10)
	return r.sent.Add(min(rto<<r.timeouts, maxRTO))
}

func (r *repair) repeat(at time.Time) { r.sent, r.repeated, r.losses = at, true, r.losses-1 }

func (r *repair) expire() {
	at := r.timer()
	if r.repeated {
		r.timeouts++
	}
	r.repeat(at)
}

// end returns the time of the transmission that gets through, unless a later segment brings it forward.
func (r repair) end() time.Time {
	for r.losses > 0 {
		r.expire()
	}
	return r.sent
}

// follow notes that a later segment leaves at a time, and gets through.
func (r *repair) follow(left time.Time) {
	for r.losses > 0 && !r.timer().After(left) {
		r.expire()
	}
	at := left.Add(r.roundTrip)
	if r.losses == 0 || r.timeouts > 0 || left.Before(r.sent) || !at.Before(r.timer()) {
		return
	}
	if r.repeated {
		at = at.Add(min(r.roundTrip/4, r.timer().Sub(at))) // the window for reordering
	}
	r.repeat(at)
}

// transmit draws the latency and the losses of the segment s of p, which leaves the sender at a time, and schedules its arrival.
func (n *Net) transmit(p *pipe, s *segment, left time.Time) {
	r, l := n.rule(p.link), n.link(p.link)
	s.latency = r.latency(&l.streams)
	s.repair = repair{sent: left}
	for s.repair.losses < mostLosses && happens(&l.streams, r.Loss) {
		s.repair.losses++
		l.count.Retransmits++
	}
	if s.repair.losses > 0 {
		s.repair.roundTrip = r.Delay + n.rule(p.link.back()).Delay
		p.repaired = later(p.repaired, s.repair.end())
	} else if p.repaired.After(left) {
		p.hasten(left)
	}
	s.at = p.arrival(s.repair.end().Add(s.latency))
}

// hasten lets a segment that leaves at a time reveal the earlier losses, and schedules the segments in flight again.
func (p *pipe) hasten(left time.Time) {
	now := time.Now()
	p.last, p.repaired = time.Time{}, time.Time{}
	for i := range p.queue {
		s := &p.queue[i]
		if s.at.IsZero() {
			continue
		}
		if s.at.After(now) {
			s.repair.follow(left)
			if s.repair.repeated || s.repair.losses > 0 {
				p.repaired = later(p.repaired, s.repair.end())
			}
			if sooner := s.repair.end().Add(s.latency); sooner.Before(s.at) {
				s.at = sooner
			}
		}
		s.at = p.arrival(s.at)
	}
}

// Delayed returns the hosts at both ends of the streams whose data are more than margin late, because of lost segments or the queue of
// a Line. A cut does not count.
func (n *Net) Delayed(margin time.Duration) map[netip.Addr]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	hosts, now := map[netip.Addr]bool{}, time.Now()
	for p := range n.pipes {
		if len(p.queue) == 0 || n.held(p) || p.retry.After(now) {
			continue
		}
		r, last := n.rule(p.link), p.queue[len(p.queue)-1]
		due := later(last.sent, p.retry).Add(r.Delay + r.Jitter + margin)
		if last.at.IsZero() || p.repaired.After(now) || (last.at.After(now) && last.at.After(due)) {
			hosts[p.link.from], hosts[p.link.to] = true, true
		}
	}
	return hosts
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
