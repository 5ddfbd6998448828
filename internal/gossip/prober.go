package gossip

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"go.uber.org/zap"
)

// Types of this package's own messages, which serf does not use.
const (
	msgReport = 0xE0 // Node has not answered a probe
	msgProbe  = 0xE1 // request to probe Node and to send the result to From
	msgResult = 0xE2 // Node has answered the probe Seq
)

const (
	// maxProbeMessage is the maximum size of a message: two names of 128 characters and a number.
	maxProbeMessage = 512
	// probePause is the interval between probes of a suspected member. They are many, so that
	// packet loss does not make a living member look dead: with 30 % loss each way, one in a
	// million series of twenty is lost completely.
	probePause = 50 * time.Millisecond
	// probeCount is the number of unanswered probes that make a member unresponsive. With
	// lastTimeout they take a second.
	probeCount = 17
	// lastTimeout is the time limit for the answer to the last probe.
	lastTimeout = 150 * time.Millisecond
	// maxProbes limits a series in which probes are sent late. Such probes do not count, because
	// this machine is overloaded and may also miss the answers.
	maxProbes = 3 * probeCount
	// probesBeforeDial is the number of probes before the first connection attempt. With packet
	// loss, most suspicions end after one or two probes, and connections would be wasted.
	probesBeforeDial = 3
	// helpers is the number of other members that send every second probe too.
	helpers = 3
	// maxHelping is the maximum number of concurrent probes for other members.
	maxHelping = 64
	// maxSuspects is the maximum number of unread reports. The next probe repeats dropped ones.
	maxSuspects = 256
)

// peer is the name and the address of another member.
type peer struct {
	name string
	at   netip.AddrPort
}

// prober reports members that have not answered a probe to those that react to failures, and finds
// out whether a member is unresponsive. memberlist takes some seconds longer to declare a death,
// because the members must agree on it.
type prober struct {
	name            string
	filter          *memberFilter
	network         Network
	log             *zap.Logger
	receivesReports bool // whether this member receives reports
	run             func(func()) bool
	ping            func(name string, at netip.AddrPort) (time.Duration, error)
	send            func(to peer, msg []byte) error

	suspects chan string
	helping  chan struct{}

	mu      sync.Mutex
	waiting map[uint64]func() // called with the result of a probe by a helper
}

func newProber(cfg Config, g *memberFilter, deps Deps) *prober {
	return &prober{
		name: cfg.Name, filter: g, network: deps.Network, log: deps.Logger,
		suspects: make(chan string, maxSuspects), helping: make(chan struct{}, maxHelping), waiting: map[uint64]func(){},
	}
}

// Suspects returns a channel with the names of members that have not answered a probe of any
// member. It is empty unless this member receives reports (Deps.ReceivesReports). Names are
// repeated while the member does not answer.
func (p *Pool) Suspects() <-chan string { return p.prober.suspects }

// Unresponsive probes a member for a second, directly and through other members, and also tries to
// connect to it. It returns true if nothing was answered.
func (p *Pool) Unresponsive(ctx context.Context, name string) bool {
	if p.usable() != nil || name == p.cfg.Name {
		return false
	}
	return p.prober.unresponsive(ctx, name)
}

// ConnectionLost has a member probed at once, because it has closed a connection and may have died.
func (p *Pool) ConnectionLost(name string) {
	if p.usable() == nil && p.filter.living(name) {
		p.prober.probeUnanswered(name)
	}
}

// Ping probes a member until it answers or ctx ends, and returns the round-trip time. It also
// probes failed members.
func (p *Pool) Ping(ctx context.Context, name string) (time.Duration, error) {
	if err := p.usable(); err != nil {
		return 0, err
	}
	answered := make(chan time.Duration, 1)
	tick := time.NewTicker(probePause)
	defer tick.Stop()
	for {
		m, ok := p.Member(name)
		if !ok {
			return 0, fault.Newf(fault.NotFound, "agent: No node found with name '%s'", name)
		}
		p.prober.startPing(name, m.AddrPort(), answered)
		select {
		case rtt := <-answered:
			return rtt, nil
		case <-ctx.Done():
			return 0, fault.Newf(fault.Unavailable, "member %s does not answer a probe at %s: %w", name, m.AddrPort(), context.Cause(ctx))
		case <-p.ctx.Done():
			return 0, errClosed
		case <-tick.C:
		}
	}
}

// startPing sends one probe and does not wait for the answer.
func (p *prober) startPing(name string, at netip.AddrPort, answered chan<- time.Duration) {
	p.run(func() {
		if rtt, err := p.ping(name, at); err == nil {
			select {
			case answered <- rtt:
			default: // another answer is waiting
			}
		}
	})
}

func (p *prober) unresponsive(ctx context.Context, name string) bool {
	at, known := p.filter.where(name)
	if !known {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answered := make(chan time.Duration, 1)
	seq, forget := p.await(answered)
	defer forget()
	tick := time.NewTicker(probePause)
	defer tick.Stop()
	for good, all := 0, 0; good < probeCount; all++ {
		if all > maxProbes {
			return false
		}
		began := time.Now()
		p.startPing(name, at, answered)
		if all%2 == 1 {
			p.askHelpers(name, seq)
		}
		if all == probesBeforeDial {
			p.run(func() { p.connect(ctx, at, answered) })
		}
		select {
		case <-answered:
			return false
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		if time.Since(began) < 2*probePause {
			good++
		}
	}
	last := time.NewTimer(lastTimeout)
	defer last.Stop()
	select {
	case <-answered:
		return false
	case <-ctx.Done():
		return false
	case <-last.C:
		return true
	}
}

// connect tries to connect until that succeeds or ctx ends. The kernel also accepts connections for
// a process that hangs. Such a member is left to the pool's failure detection.
func (p *prober) connect(ctx context.Context, at netip.AddrPort, answered chan<- time.Duration) {
	for ctx.Err() == nil {
		c, err := p.network.Dial(ctx, at.String())
		if err == nil {
			_ = c.Close() // nothing is sent
			select {
			case answered <- 0:
			default:
			}
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(probePause):
		}
	}
}

// await returns a number with which other members report that a probe was answered.
func (p *prober) await(answered chan<- time.Duration) (seq uint64, forget func()) {
	seq = rand.Uint64() // hard to guess, so that others cannot forge a result
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[seq] = func() {
		select {
		case answered <- 0:
		default:
		}
	}
	return seq, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.waiting, seq)
	}
}

type probeMessage struct {
	Node string
	From string
	Seq  uint64
}

func (p *prober) sendMessage(to peer, kind byte, m probeMessage) {
	msg, err := encode(kind, m)
	if err == nil {
		err = p.send(to, msg)
	}
	if err != nil {
		p.log.Debug("serf: could not send a message about an unanswered probe", zap.String("to", to.name), zap.Error(err))
	}
}

func (p *prober) askHelpers(name string, seq uint64) {
	for _, to := range p.filter.some(helpers, name) {
		p.sendMessage(to, msgProbe, probeMessage{Node: name, From: p.name, Seq: seq})
	}
}

// probeUnanswered reports a member that has not answered a probe of this member.
func (p *prober) probeUnanswered(name string) {
	p.filter.pace.messagePending() // memberlist will suspect it
	if p.receivesReports {
		p.suspect(name)
	}
	for _, to := range p.filter.reportReceivers() {
		if to.name != name {
			p.sendMessage(to, msgReport, probeMessage{Node: name})
		}
	}
}

func (p *prober) suspect(name string) {
	select {
	case p.suspects <- name:
	default:
	}
}

// receive handles a message of another member. It does not block.
func (p *prober) receive(buf []byte) {
	var m probeMessage
	if len(buf) > maxProbeMessage || !decode(buf[1:], &m) {
		return
	}
	switch buf[0] {
	case msgReport:
		if _, known := p.filter.where(m.Node); known && p.receivesReports {
			p.suspect(m.Node)
		}
	case msgProbe:
		at, known := p.filter.where(m.Node)
		back, member := p.filter.where(m.From) // results go to members only
		if known && member {
			p.help(m, at, peer{m.From, back})
		}
	case msgResult:
		p.mu.Lock()
		report := p.waiting[m.Seq]
		p.mu.Unlock()
		if report != nil {
			report()
		}
	}
}

// help probes a member on behalf of another member.
func (p *prober) help(m probeMessage, at netip.AddrPort, back peer) {
	select {
	case p.helping <- struct{}{}:
	default:
		return
	}
	if !p.run(func() {
		defer func() { <-p.helping }()
		if _, err := p.ping(m.Node, at); err == nil {
			p.sendMessage(back, msgResult, probeMessage{Seq: m.Seq})
		}
	}) {
		<-p.helping
	}
}
