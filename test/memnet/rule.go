package memnet

import (
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"time"
)

// Rule describes the network conditions in one direction between two hosts.
type Rule struct {
	Delay  time.Duration // one-way latency
	Jitter time.Duration // extra delay, uniformly distributed from 0 to Jitter
	Loss   float64       // probability of packet loss, 0 to 1; streams are delayed instead
	Cut    bool          // packets vanish, streams stall, dials get no answer
	Refuse bool          // dials are refused, open streams are reset, packets vanish
	// NoPackets makes packets vanish, and leaves streams alone.
	NoPackets bool
	// Line limits the bandwidth, unless it is nil.
	Line *Line
}

const (
	// minRTO is Linux's smallest retransmission timeout.
	minRTO = 200 * time.Millisecond
	// maxRTO is Linux's largest retransmission timeout.
	maxRTO = 120 * time.Second
)

// pair is one direction between two hosts.
type pair struct{ from, to netip.Addr }

func (p pair) back() pair { return pair{p.to, p.from} }

// portPath is the direction from a host to one port of another.
type portPath struct {
	pair
	port uint16
}

// filter is what a firewall does on a portPath.
type filter int

const (
	passAll filter = iota
	dropAll
	rejectAll
	dropPackets
)

// link is the state of one direction between two hosts. It is kept small because a thousand
// hosts have a million links.
type link struct {
	packets rand.PCG // random numbers for packets
	streams rand.PCG // separate generator, so that streams and packets do not affect each other
	count   Counters
}

// happens returns true with the given probability.
func happens(chance *rand.PCG, probability float64) bool {
	return probability > 0 && rand.New(chance).Float64() < probability
}

func (n *Net) link(p pair) *link {
	l := n.links[p]
	if l == nil {
		h := fnv.New64a()
		from, to := p.from.As16(), p.to.As16()
		h.Write(from[:])
		h.Write(to[:])
		l = &link{}
		l.packets.Seed(n.seed, h.Sum64())
		l.streams.Seed(n.seed, ^h.Sum64())
		n.links[p] = l
	}
	return l
}

// rule returns the rule in effect for p. A host can always reach itself.
func (n *Net) rule(p pair) Rule {
	if p.from == p.to {
		return Rule{}
	}
	r, own := n.rules[p]
	if !own {
		r = n.base
	}
	to, known := n.hosts[p.to]
	switch {
	case !known:
		r.Cut = true // no such host
	case to.down:
		r.Refuse = true
	}
	return r
}

// stalled reports whether a stream is cut: it needs both directions, for data and
// acknowledgements.
func (n *Net) stalled(p pair) bool { return n.rule(p).Cut || n.rule(p.back()).Cut }

// held reports whether nothing moves in p, because of a cut or a frozen host.
func (n *Net) held(p *pipe) bool {
	return p.lost || n.stalled(p.link) || n.ports[p.dial] == dropAll || n.frozen(p.link)
}

// frozen reports whether one of two different hosts is frozen.
func (n *Net) frozen(p pair) bool {
	to := n.hosts[p.to]
	return p.from != p.to && (n.hosts[p.from].frozen || (to != nil && to.frozen))
}

// refused reports whether a stream is refused or reset.
func (n *Net) refused(p pair) bool { return n.rule(p).Refuse || n.rule(p.back()).Refuse }

func (r Rule) latency(chance *rand.PCG) time.Duration {
	d := r.Delay
	if r.Jitter > 0 {
		d += time.Duration(rand.New(chance).Int64N(int64(r.Jitter) + 1))
	}
	return d
}

// nextRetry returns the next retransmission time for an unacknowledged segment, given when it
// was first sent.
func nextRetry(sent, now time.Time) time.Time {
	at, rto := sent, minRTO
	for at.Before(now) {
		at = at.Add(rto)
		rto = min(2*rto, maxRTO)
	}
	return at
}

// Counters holds traffic statistics for one direction between two hosts.
type Counters struct {
	Packets     int // packets sent, including those dropped
	PacketsLost int // dropped by Rule.Loss or by a full Line
	PacketsCut  int // dropped because of a cut, a refusal or an unknown host
	PacketsLeft int // dropped because there was no listener or its queue was full
	PacketBytes int64
	Dials       int // connection attempts
	Refused     int // connection attempts refused
	Resets      int // streams reset by a rule
	Segments    int
	Retransmits int
	StreamBytes int64
}

// WireBytes returns the bytes of the packets and segments with their headers.
func (c Counters) WireBytes() int64 {
	return c.PacketBytes + c.StreamBytes + int64(c.Packets*packetHeaders+c.Segments*segmentHeaders)
}

func (c *Counters) add(o Counters) {
	c.Packets += o.Packets
	c.PacketsLost += o.PacketsLost
	c.PacketsCut += o.PacketsCut
	c.PacketsLeft += o.PacketsLeft
	c.PacketBytes += o.PacketBytes
	c.Dials += o.Dials
	c.Refused += o.Refused
	c.Resets += o.Resets
	c.Segments += o.Segments
	c.Retransmits += o.Retransmits
	c.StreamBytes += o.StreamBytes
}
