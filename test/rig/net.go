//go:build linux

package rig

import (
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// maxFrame is the maximum size of an IPv4 packet.
	maxFrame = 65535
	// maxInFlight is how many packets may be in transit to one host before more are dropped. With
	// a 200 ms delay, that allows 50,000 packets per second.
	maxInFlight = 10_000
)

// Link describes the network conditions in one direction between two hosts.
type Link struct {
	Delay  time.Duration // one-way latency
	Jitter time.Duration // extra delay, uniformly distributed from 0 to Jitter; never reorders packets
	Loss   float64       // probability of packet loss, 0 to 1
	Cut    bool          // drop all packets
	MTU    int           // drop larger packets without an ICMP message; 0 for no limit
	Line   *Line         // limits the bandwidth, unless it is nil
}

// Counters holds traffic statistics for one direction between two hosts.
type Counters struct {
	Packets int // packets sent, including those dropped
	Lost    int // dropped by Link.Loss
	Cut     int
	Full    int // dropped because too many packets were in flight, or in the queue of a Line
	Bytes   int64
}

// direction is one direction between two hosts.
type direction struct{ from, to *Host }

// wire is the switch's state for one direction between two hosts.
type wire struct {
	chance *rand.Rand
	last   time.Time // arrival time of the latest packet
	count  Counters
}

// Net is the network between the hosts: the rules, and the switch that applies them.
type Net struct {
	seed uint64

	mu     sync.Mutex
	base   Link
	links  map[direction]Link
	wires  map[direction]*wire
	hosts  map[netip.Addr]*Host
	number map[*Host]uint64 // creation order, used to seed each wire
	order  uint64
}

func newNet(seed uint64) *Net {
	return &Net{
		seed: seed, links: map[direction]Link{}, wires: map[direction]*wire{},
		hosts: map[netip.Addr]*Host{}, number: map[*Host]uint64{},
	}
}

// SetDefault sets the conditions for every direction that has no Link of its own.
func (n *Net) SetDefault(l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base = l
}

// Set sets the conditions for one direction between two hosts.
func (n *Net) Set(from, to *Host, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[direction{from, to}] = l
}

// Link returns the conditions in effect for one direction between two hosts.
func (n *Net) Link(from, to *Host) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link(direction{from, to})
}

func (n *Net) link(w direction) Link {
	if l, own := n.links[w]; own {
		return l
	}
	return n.base
}

// alter applies change to the link from a to b, and optionally to the reverse link.
func (n *Net) alter(a, b *Host, both bool, change func(*Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.alterLocked(a, b, both, change)
}

func (n *Net) alterLocked(a, b *Host, both bool, change func(*Link)) {
	ways := []direction{{a, b}}
	if both {
		ways = append(ways, direction{b, a})
	}
	for _, w := range ways {
		l := n.link(w)
		change(&l)
		n.links[w] = l
	}
}

// Cut stops all traffic between a and b.
func (n *Net) Cut(a, b *Host) { n.alter(a, b, true, func(l *Link) { l.Cut = true }) }

// CutOneWay is like Cut but blocks only traffic from the first host to the second.
func (n *Net) CutOneWay(from, to *Host) { n.alter(from, to, false, func(l *Link) { l.Cut = true }) }

// Heal removes any cut between a and b, in both directions, leaving delay and loss unchanged.
func (n *Net) Heal(a, b *Host) { n.alter(a, b, true, func(l *Link) { l.Cut = false }) }

// Delay sets delay and jitter between a and b, each way.
func (n *Net) Delay(a, b *Host, delay, jitter time.Duration) {
	n.alter(a, b, true, func(l *Link) { l.Delay, l.Jitter = delay, jitter })
}

// Loss sets the fraction of packets lost between a and b, in each direction.
func (n *Net) Loss(a, b *Host, share float64) {
	n.alter(a, b, true, func(l *Link) { l.Loss = share })
}

// Isolate cuts a host off from all other hosts.
func (n *Net) Isolate(a *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for b := range n.number {
		if a != b {
			n.alterLocked(a, b, true, func(l *Link) { l.Cut = true })
		}
	}
}

// Partition blocks all traffic between hosts in different groups.
func (n *Net) Partition(groups ...[]*Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, one := range groups {
		for _, other := range groups[i+1:] {
			for _, a := range one {
				for _, b := range other {
					n.alterLocked(a, b, true, func(l *Link) { l.Cut = true })
				}
			}
		}
	}
}

// Reset removes all rules.
func (n *Net) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base = Link{}
	clear(n.links)
}

// HealAll removes every cut, leaving delay and loss unchanged.
func (n *Net) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.base.Cut = false
	for w, l := range n.links {
		l.Cut = false
		n.links[w] = l
	}
}

// Counters returns the traffic statistics for one direction between two hosts.
func (n *Net) Counters(from, to *Host) Counters {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wire(direction{from, to}).count
}

func (n *Net) wire(w direction) *wire {
	x := n.wires[w]
	if x == nil {
		x = &wire{chance: rand.New(rand.NewPCG(n.seed, n.number[w.from]<<32|n.number[w.to]))}
		n.wires[w] = x
	}
	return x
}

// names returns the hosts' entries for /etc/hosts.
func (n *Net) names() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var b strings.Builder
	for _, addr := range slices.SortedFunc(maps.Keys(n.hosts), netip.Addr.Compare) {
		if h := n.hosts[addr]; h.Addr() == addr {
			fmt.Fprintln(&b, addr, h.name)
		}
	}
	return b.String()
}

func (n *Net) taken(addr netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[addr] != nil
}

// also routes an additional address to h.
func (n *Net) also(h *Host, addr netip.Addr) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[addr] != nil {
		return fmt.Errorf("the address %v is taken", addr)
	}
	n.hosts[addr] = h
	return nil
}

// plug connects h to the switch at addr, replacing any previous addresses.
func (n *Net) plug(h *Host, addr netip.Addr) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[addr] != nil {
		return fmt.Errorf("the address %v is taken", addr)
	}
	for old, other := range n.hosts {
		if other == h {
			delete(n.hosts, old)
		}
	}
	n.hosts[addr] = h
	if n.number[h] == 0 {
		n.number[h] = uint64(len(n.number) + 1)
	}
	return nil
}

// packet is a packet in transit.
type packet struct {
	data  []byte
	at    time.Time
	order uint64
}

type queue []packet

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(packet)) }
func (q queue) Less(i, j int) bool {
	if q[i].at.Equal(q[j].at) {
		return q[i].order < q[j].order
	}
	return q[i].at.Before(q[j].at)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	p := (*q)[last]
	(*q)[last] = packet{}
	*q = (*q)[:last]
	return p
}

// port connects a host to the switch and queues its delayed incoming packets.
type port struct {
	tun  *os.File
	wake chan struct{}
	quit chan struct{}

	mu sync.Mutex
	q  queue
}

// read forwards the packets that h sends until its device is closed.
func (n *Net) read(h *Host) {
	buf := make([]byte, maxFrame)
	for {
		k, err := h.port.tun.Read(buf)
		if err != nil {
			if !errors.Is(err, os.ErrClosed) {
				h.rig.log.Error("a host's device is broken", zap.String("host", h.name), zap.Error(err))
			}
			return
		}
		n.forward(h, buf[:k])
	}
}

// forward routes a packet to its destination host, or drops it.
func (n *Net) forward(from *Host, data []byte) {
	if len(data) < 20 || data[0]>>4 != 4 { // mostly IPv6 neighbour discovery
		return
	}
	addr := netip.AddrFrom4([4]byte(data[16:20]))
	n.mu.Lock()
	to := n.hosts[addr]
	if to == nil {
		n.mu.Unlock()
		return
	}
	now := time.Now()
	at, order, passes := n.fate(direction{from, to}, len(data), now)
	n.mu.Unlock()
	if !passes {
		return
	}
	full := to.port.put(data, at, order, now)
	if full {
		n.mu.Lock()
		n.wire(direction{from, to}).count.Full++
		n.mu.Unlock()
	}
}

// fate applies the link's conditions to a packet and returns whether and when it arrives.
func (n *Net) fate(w direction, size int, now time.Time) (at time.Time, order uint64, passes bool) {
	l, x := n.link(w), n.wire(w)
	x.count.Packets++
	x.count.Bytes += int64(size)
	switch {
	case l.Cut, l.MTU > 0 && size > l.MTU:
		x.count.Cut++
		return now, 0, false
	case l.Loss > 0 && x.chance.Float64() < l.Loss:
		x.count.Lost++
		return now, 0, false
	}
	left, ok := l.Line.enter(size, now)
	if !ok {
		x.count.Full++
		return now, 0, false
	}
	at = left.Add(l.Delay)
	if l.Jitter > 0 {
		at = at.Add(time.Duration(x.chance.Int64N(int64(l.Jitter) + 1)))
	}
	if at.Before(x.last) {
		at = x.last
	}
	x.last = at
	n.order++
	return at, n.order, true
}

// put delivers a packet immediately if it is due and the queue is empty, and queues it otherwise.
// It reports whether the packet was dropped because the queue is full.
func (p *port) put(data []byte, at time.Time, order uint64, now time.Time) (full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !at.After(now) && len(p.q) == 0 {
		p.deliver(data)
		return false
	}
	if len(p.q) >= maxInFlight {
		return true
	}
	heap.Push(&p.q, packet{append([]byte(nil), data...), at, order})
	if p.q[0].order == order {
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	return false
}

// deliver writes a packet to the host's device. Like a real network card, a closed or full
// device silently drops it.
func (p *port) deliver(data []byte) { _, _ = p.tun.Write(data) }

// run delivers delayed packets.
func (p *port) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		p.mu.Lock()
		for len(p.q) > 0 && !p.q[0].at.After(time.Now()) {
			p.deliver(heap.Pop(&p.q).(packet).data)
		}
		wait := time.Hour // idle until put signals p.wake
		if len(p.q) > 0 {
			wait = time.Until(p.q[0].at)
		}
		p.mu.Unlock()
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-p.wake:
		case <-p.quit:
			return
		}
	}
}
