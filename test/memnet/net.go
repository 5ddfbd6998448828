package memnet

import (
	"net/netip"
	"sync"
	"time"
)

// Net is a simulated network. It is safe for concurrent use.
type Net struct {
	seed uint64

	// A single lock for the whole network is fast enough for tests. It is never held while
	// blocking.
	mu    sync.Mutex
	base  Rule
	rules map[pair]Rule
	links map[pair]*link
	ports map[portPath]filter
	hosts map[netip.Addr]*Host
	pipes map[*pipe]struct{} // directions of streams that may still be read
	order uint64             // packets sent so far
	trace *Trace             // optional
	shut  bool
	ended signal // woken by Close
}

// New returns an empty network. When using testing/synctest, call it inside the bubble.
func New(seed uint64) *Net {
	return &Net{
		seed: seed, rules: map[pair]Rule{}, links: map[pair]*link{}, ports: map[portPath]filter{},
		hosts: map[netip.Addr]*Host{}, pipes: map[*pipe]struct{}{},
	}
}

// Host returns the host with address ip, creating it if necessary. It panics if ip is not a
// valid IP address.
func (n *Net) Host(ip string) *Host {
	addr := parse(ip)
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[addr]
	if h == nil {
		h = &Host{
			net: n, addr: addr, nextPort: firstEphemeral,
			listeners: map[netip.AddrPort]*listener{},
			packets:   map[netip.AddrPort]*packetConn{},
		}
		n.hosts[addr] = h
	}
	return h
}

func parse(ip string) netip.Addr { return netip.MustParseAddr(ip).Unmap() }

// Close closes every listener, resets every stream and ends every dial. Call it at the
// end of a bubble, so that no goroutine waits for a message that will not arrive.
func (n *Net) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shut = true
	n.ended.wake()
	for _, h := range n.hosts {
		for _, l := range h.listeners {
			l.closeLocked()
		}
		for _, c := range h.packets {
			c.closeLocked()
		}
	}
	now := time.Now()
	for p := range n.pipes {
		n.sever(p, now)
		p.queue[len(p.queue)-1].at = now
	}
}

// SetDefault sets the rule for every direction that has no rule of its own.
func (n *Net) SetDefault(r Rule) { n.change(func() { n.base = r }) }

// SetRule sets the rule for traffic in one direction between two hosts.
func (n *Net) SetRule(from, to string, r Rule) {
	n.change(func() { n.rules[pair{parse(from), parse(to)}] = r })
}

// Shape is like SetRule, but a cut stays.
func (n *Net) Shape(from, to string, r Rule) {
	n.change(func() {
		p := pair{parse(from), parse(to)}
		r.Cut = r.Cut || n.rules[p].Cut
		n.rules[p] = r
	})
}

// SetLink sets the rule for both directions between a and b.
func (n *Net) SetLink(a, b string, r Rule) {
	n.change(func() {
		p := pair{parse(a), parse(b)}
		n.rules[p], n.rules[p.back()] = r, r
	})
}

// Cut blocks all traffic between a and b, leaving the rest of their rules unchanged.
func (n *Net) Cut(a, b string) {
	n.change(func() {
		p := pair{parse(a), parse(b)}
		n.setCut(p, true)
		n.setCut(p.back(), true)
	})
}

// CutOneWay is like Cut but blocks only traffic from the first host to the second.
func (n *Net) CutOneWay(from, to string) {
	n.change(func() { n.setCut(pair{parse(from), parse(to)}, true) })
}

// Heal removes any cut between a and b, in both directions.
func (n *Net) Heal(a, b string) {
	n.change(func() {
		p := pair{parse(a), parse(b)}
		n.setCut(p, false)
		n.setCut(p.back(), false)
	})
}

// CutPort drops what the first host sends to one port of the second, as a firewall does. Packets
// to the port vanish, dials get no answer, and the streams that were dialed there stall.
func (n *Net) CutPort(from, to string, port uint16) { n.setFilter(from, to, port, dropAll) }

// RejectPort is like CutPort, but dials are refused, and the streams that were dialed there are reset.
func (n *Net) RejectPort(from, to string, port uint16) { n.setFilter(from, to, port, rejectAll) }

// CutPackets is like CutPort, but leaves streams alone.
func (n *Net) CutPackets(from, to string, port uint16) { n.setFilter(from, to, port, dropPackets) }

func (n *Net) setFilter(from, to string, port uint16, f filter) {
	n.change(func() { n.ports[portPath{pair{parse(from), parse(to)}, port}] = f })
}

// HealPort undoes CutPort, RejectPort and CutPackets.
func (n *Net) HealPort(from, to string, port uint16) {
	n.change(func() { delete(n.ports, portPath{pair{parse(from), parse(to)}, port}) })
}

// Strand stalls the open streams between a and b for good, as a NAT does that has lost its table. New streams work.
func (n *Net) Strand(a, b string) { n.changeStreams(a, b, func(p *pipe) { p.lost = true }) }

// Reset resets the open streams between a and b. New streams work.
func (n *Net) Reset(a, b string) {
	n.changeStreams(a, b, func(p *pipe) {
		if !p.ended(reset) {
			n.sever(p, time.Now())
		}
	})
}

// changeStreams calls alter for both directions of each stream between a and b.
func (n *Net) changeStreams(a, b string, alter func(*pipe)) {
	between := pair{parse(a), parse(b)}
	n.change(func() {
		for p := range n.pipes {
			if p.link == between || p.link == between.back() {
				alter(p)
			}
		}
	})
}

// Retransmit ends the backoff of all streams that are no longer cut, and reports whether any data was waiting for that.
func (n *Net) Retransmit() (waited bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.pipes {
		rule := n.rule(p.link)
		if rule.Line != nil && !n.held(p) && p.retry.After(time.Now()) {
			p.retry, waited = time.Time{}, true
			n.fill(rule.Line)
		}
		soon := time.Now().Add(rule.Line.backlog(time.Now()) + rule.Delay + rule.Jitter)
		if n.held(p) || len(p.queue) == 0 || !p.last.After(soon) {
			continue
		}
		for i := range p.queue {
			if s := &p.queue[i]; s.at.After(soon) {
				s.at = soon
			}
		}
		p.last, p.repaired, waited = soon, time.Time{}, true
		p.moved.wake()
	}
	return waited
}

// Isolate cuts a host off from all other existing hosts.
func (n *Net) Isolate(ip string) {
	n.change(func() {
		a := parse(ip)
		for b := range n.hosts {
			if a != b {
				n.setCut(pair{a, b}, true)
				n.setCut(pair{b, a}, true)
			}
		}
	})
}

// Partition blocks all traffic between hosts in different groups.
func (n *Net) Partition(groups ...[]string) {
	n.change(func() {
		for i, one := range groups {
			for _, other := range groups[i+1:] {
				for _, a := range one {
					for _, b := range other {
						p := pair{parse(a), parse(b)}
						n.setCut(p, true)
						n.setCut(p.back(), true)
					}
				}
			}
		}
	})
}

// HealAll removes every cut, leaving delay and loss unchanged.
func (n *Net) HealAll() {
	n.change(func() {
		n.base.Cut = false
		clear(n.ports)
		for p := range n.rules {
			n.setCut(p, false)
		}
	})
}

// Rule returns the rule in effect for one direction between two hosts.
func (n *Net) Rule(from, to string) Rule {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rule(pair{parse(from), parse(to)})
}

// Counters returns the traffic statistics for one direction between two hosts.
func (n *Net) Counters(from, to string) Counters {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link(pair{parse(from), parse(to)}).count
}

// Total returns the traffic statistics for the whole network.
func (n *Net) Total() Counters {
	n.mu.Lock()
	defer n.mu.Unlock()
	var sum Counters
	for _, l := range n.links {
		sum.add(l.count)
	}
	return sum
}

// setCut changes one direction's cut, keeping the rest of its rule.
func (n *Net) setCut(p pair, cut bool) {
	r, own := n.rules[p]
	if !own {
		r = n.base
	}
	r.Cut = cut
	n.rules[p] = r
}

// change calls alter with n.mu held, then applies the new rules to open streams.
func (n *Net) change(alter func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	alter()
	n.settle()
}

// settle resets the streams that are now refused and resumes those that are no longer cut.
func (n *Net) settle() {
	now := time.Now()
	for p := range n.pipes {
		if (n.refused(p.link) || n.ports[p.dial] == rejectAll) && !p.ended(reset) {
			n.link(p.link).count.Resets++
			n.sever(p, now)
		}
		if !n.held(p) {
			n.release(p, now)
		}
	}
}
