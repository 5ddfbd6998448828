package paths

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/sleep"
	"consul.internal/model/reach"
	"consul.internal/rpc/link"
)

const (
	// heardLately is how long UDP is assumed to work after a member's last UDP packet. During that time, an unanswered probe counts
	// as packet loss rather than as a blocked port.
	heardLately = 10 * time.Second
	// senderIdle is how long an idle connection for gossip packets stays open.
	senderIdle = 5 * time.Minute
	// ackTimeout is how long a server port may leave packets unacknowledged before it is dialed again.
	ackTimeout = 5 * time.Second
	// The pause after a failed connection doubles from firstPause up to maxPause, or up to maxPauseBlocked if the packets
	// also go by UDP. Packets are dropped meanwhile.
	firstPause      = 250 * time.Millisecond
	maxPause        = 2 * time.Second
	maxPauseBlocked = 30 * time.Second
	// maxBatch is the size in bytes at which a batch of packets is written. Small batches do not have to queue behind other streams
	// on a link.
	maxBatch = 512
)

// Unanswered records that a member has not answered a probe over UDP. Until a UDP packet from that member arrives, gossip packets
// to the member are also tunneled to its server port.
func (p *Paths) Unanswered(at netip.AddrPort) {
	m := p.table.Load().byGossip[at]
	p.mu.Lock()
	defer p.mu.Unlock()
	if heard, ok := p.heard[at]; m != nil && (!ok || time.Since(heard) > heardLately) {
		p.blocked[at] = true
	}
}

func (p *Paths) heardFrom(at netip.AddrPort) {
	if p.table.Load().byGossip[at] != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.heard[at] = time.Now()
		if p.blocked[at] {
			p.udp.Record(at.String(), time.Now(), reach.Result{Outcome: reach.OK})
		}
		delete(p.blocked, at)
	}
}

// UDPContact fails while UDP does not pass between this server and a member, although its server port carries the packets.
func (p *Paths) UDPContact(at netip.AddrPort) reach.Contact { return p.udp.Get(at.String()) }

func (p *Paths) noteTunneled(at netip.AddrPort) {
	p.udp.Record(at.String(), time.Now(), reach.Result{Outcome: reach.NoReply})
}

// isBlocked reports whether UDP is blocked between this server and a member. The first result covers either direction. The second
// covers only packets from the member to this server.
func (p *Paths) isBlocked(at netip.AddrPort) (either, from bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	said, deaf := p.deaf[at]
	return p.blocked[at] || (deaf && time.Since(said) < senderIdle), p.blocked[at]
}

func (p *Paths) noteDeaf(at netip.AddrPort) {
	if p.table.Load().byGossip[at] != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.deaf[at] = time.Now()
		p.noteTunneled(at)
	}
}

// send sends a packet through the first hop in ways, or by UDP if plain is set. Like UDP, it may lose the packet.
func (p *Paths) send(pk packet, ways []hop, plain bool) error {
	if len(ways) > 0 {
		if pk.data = p.export(ways[0].link, pk.data); pk.data != nil {
			p.queue(ways[0], netip.AddrPort{}, pk)
		}
		return nil
	}
	n := p.plain.Load()
	if !plain || n == nil {
		return nil
	}
	var blocked bool
	blocked, pk.deaf = p.isBlocked(pk.peer)
	if m := p.table.Load().byGossip[pk.peer]; m != nil && blocked {
		p.queue(m.hop(), pk.peer, pk)
	}
	_, err := n.udp.WriteTo(pk.data, net.UDPAddrFromAddrPort(pk.peer))
	if blocked { // a firewall on this machine may refuse it
		return nil
	}
	return err
}

// sender writes the packets for one hop.
type sender struct {
	way     hop
	blocked netip.AddrPort // the peer's gossip address if this sender is a fallback for blocked UDP; otherwise zero
	queue   chan packet
}

func (p *Paths) queue(way hop, blocked netip.AddrPort, pk packet) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.senders[way]
	if s == nil {
		s = &sender{way, blocked, make(chan packet, queueSize)}
		if !p.tasks.Go(func() { p.runSender(s) }) {
			return
		}
		p.senders[way] = s
	}
	select {
	case s.queue <- pk:
	default:
	}
}

// runSender keeps a connection to s's next hop open while there are packets to send.
func (p *Paths) runSender(s *sender) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.senders, s.way)
	}()
	longest := maxPause
	if s.blocked.IsValid() {
		longest = maxPauseBlocked
	}
	for failures := 1; ; failures++ {
		ctx, cancel := context.WithTimeout(p.ctx, openTimeout)
		c, err := p.begin(ctx, s.way, header{Kind: kindPackets})
		cancel()
		if err == nil && p.write(c, s) {
			failures = 0
		}
		if s.way.link != nil || !sleep.For(p.ctx, sleep.Backoff(failures, firstPause, longest)) || (len(s.queue) == 0 && failures == 0) {
			return
		}
		for len(s.queue) > 0 { // discard the packets that queued up during the backoff
			<-s.queue
		}
		pk, ok := p.await(s, nil)
		if !ok {
			return
		}
		p.queue(s.way, s.blocked, pk)
	}
}

// await returns the next packet, or false if none comes within senderIdle or before ended is closed.
func (p *Paths) await(s *sender, ended <-chan struct{}) (packet, bool) {
	idle := time.NewTimer(senderIdle)
	defer idle.Stop()
	select {
	case pk := <-s.queue:
		return pk, true
	case <-idle.C:
	case <-ended:
	case <-p.ctx.Done():
	}
	return packet{}, false
}

// write sends packets on c until c fails or is idle, and then closes c. It reports whether the peer acknowledged any packet. Links
// use no acknowledgements, because they detect an unresponsive peer themselves.
func (p *Paths) write(c net.Conn, s *sender) (acknowledged bool) {
	var waiting atomic.Bool
	var wg sync.WaitGroup
	ended := make(chan struct{})
	defer wg.Wait()
	defer c.Close() // packets may be lost
	defer context.AfterFunc(p.ctx, func() { _ = c.Close() })()
	wg.Go(func() {
		defer close(ended)
		defer c.Close() // ends a blocked write
		for acks := make([]byte, 64); ; acknowledged = true {
			if _, err := c.Read(acks); err != nil {
				return
			}
			_ = c.SetReadDeadline(time.Time{}) // if it fails, the next read fails too
			waiting.Store(false)
			blocked, unheard := p.isBlocked(s.blocked)
			if unheard {
				p.noteTunneled(s.blocked)
			}
			if blocked && !acknowledged {
				select {
				case p.resync <- s.blocked:
				default:
				}
			}
		}
	})
	for batch := []byte(nil); ; {
		pk, ok := p.await(s, ended)
		if !ok {
			return
		}
		for batch = pk.append(batch[:0]); len(s.queue) > 0 && len(batch) < maxBatch; {
			batch = (<-s.queue).append(batch)
		}
		if s.way.link == nil && !waiting.Swap(true) {
			_ = c.SetReadDeadline(time.Now().Add(ackTimeout)) // if it fails, the next read fails too
		}
		if _, err := c.Write(batch); err != nil {
			return
		}
	}
}

// receive reads packets from c until c ends. from is the gossip address that the sender claims.
func (p *Paths) receive(c net.Conn, from netip.AddrPort, linked bool) {
	defer c.Close() // nothing is left to send
	defer context.AfterFunc(p.ctx, func() { _ = c.Close() })()
	source, l := from, link.Carrying(c)
	crosses := p.crosses(l)
	if crosses {
		source = l.Peer.Gossip
	}
	if !linked {
		// Use the real source IP, so that serf_wan_allowed_cidrs applies as it does to UDP.
		if at, err := netip.ParseAddrPort(c.RemoteAddr().String()); err == nil {
			source = netip.AddrPortFrom(at.Addr().Unmap(), from.Port())
		}
	}
	for in := bufio.NewReader(c); ; {
		if !linked && c.SetDeadline(time.Now().Add(2*senderIdle)) != nil {
			return
		}
		pk, err := readPacket(in)
		if err != nil {
			return
		}
		if crosses {
			pk.data, pk.deaf = p.border.Load().Import(neighbor(l), pk.data), false
			if pk.data == nil {
				continue
			}
		}
		if pk.deaf && pk.peer == p.cfg.Self { // a reply over UDP would not reach the sender
			p.noteDeaf(from)
		}
		if pk.peer == p.cfg.Self {
			p.put(packet{peer: source, data: pk.data})
		} else {
			ways, plain := p.onward(pk.peer, pk.hops, linked)
			pk.hops++
			_ = p.send(pk, ways, plain) // packets may be lost
		}
		if !linked && in.Buffered() == 0 {
			if _, err := io.WriteString(c, "\x00"); err != nil {
				return
			}
		}
	}
}

// put queues a packet for this server's pool.
func (p *Paths) put(pk packet) {
	select {
	case p.packets <- pk:
	default:
	}
}
