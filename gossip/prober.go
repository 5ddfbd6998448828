package gossip

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"go.uber.org/zap"
)

// Message types defined by this package. Serf does not use these values.
const (
	msgReport = 0xE0 // Node has not answered a probe
	msgProbe  = 0xE1 // request to probe Node and to send the result to From
	msgResult = 0xE2 // Node has answered the probe Seq
	msgAsk    = 0xE3 // request to send From a msgResult with Seq, if Deps.Unsynced returns true
	msgSync   = 0xE4 // request to call Deps.Sync
	msgKeys   = 0xE5 // request to send From a msgResult with Seq, if Keys is not the digest of the ManagedKeys
	msgStays  = 0xE6 // request to send From a msgResult with Seq, if the receiver is Node and has not left
	msgHealth = 0xE7 // request to send From a msgResult with Seq and the Health of Services, if the receiver is Node with NodeID
)

const (
	// maxProbeMessage is the maximum size of a message: two names of 128 characters, a node ID and healthPage numbers.
	maxProbeMessage = 1024
	// probePause is the interval between probes of a suspected member. Many probes are sent so
	// that packet loss does not make a live member look dead: with 30 % loss each way, the chance
	// of losing twenty in a row is one in a million.
	probePause = 50 * time.Millisecond
	// probeCount is how many probes must go unanswered for a member to be unresponsive. The
	// series takes one second, including lastTimeout.
	probeCount = 17
	// lastTimeout is how long to wait for an answer after the last probe.
	lastTimeout = 150 * time.Millisecond
	// maxProbes caps the total number of probes in a series. Probes sent late do not count toward
	// probeCount, because this machine is then overloaded and may also miss the answers.
	maxProbes = 3 * probeCount
	// probesBeforeDial is the number of probes before the first connection attempt. With packet
	// loss, most suspicions end after one or two probes, and connections would be wasted.
	probesBeforeDial = 3
	// helpers is how many other members are asked for an indirect probe on every second probe.
	helpers = 3
	// maxHelping is the maximum number of concurrent probes on behalf of other members.
	maxHelping = 64
	// maxSuspects is the maximum number of unread reports. A dropped report is repeated after
	// the next unanswered probe.
	maxSuspects = 256
)

// peer is the name and the address of another member.
type peer struct {
	name string
	at   netip.AddrPort
}

// prober reports unanswered probes to the members that act on failures, and checks whether a
// suspect is really unresponsive. It is a few seconds faster than memberlist, where the members
// must agree before declaring a node dead.
type prober struct {
	name            string
	filter          *memberFilter
	network         Network
	log             *zap.Logger
	receivesReports bool // whether this member receives reports
	unsynced        func() bool
	health          func([]catalog.ServiceHash) []catalog.LocalHealth
	resync          func()
	hasLeft         func() bool
	keys            *ManagedKeys // nil unless the agent is enrolled
	run             func(func()) bool
	ping            func(name string, at netip.AddrPort) (time.Duration, error)
	send            func(to peer, msg []byte) error

	suspects chan string
	helping  chan struct{}

	mu      sync.Mutex
	waiting map[uint64]func(probeMessage) // by sequence number; called for each msgResult
}

func newProber(cfg Config, g *memberFilter, deps Deps, hasLeft func() bool) *prober {
	return &prober{
		name: cfg.Name, filter: g, network: deps.Network, log: deps.Logger, unsynced: deps.Unsynced, resync: deps.Sync, keys: cfg.Encryption.Managed,
		suspects: make(chan string, maxSuspects), helping: make(chan struct{}, maxHelping), waiting: map[uint64]func(probeMessage){},
		hasLeft: hasLeft, health: deps.Health,
	}
}

// Suspects returns a channel that receives the name of each member that fails to answer a probe from any member. A name is repeated
// for as long as the member stays unresponsive. The channel is used only if Deps.ReceivesReports selects this member.
func (p *Pool) Suspects() <-chan string { return p.prober.suspects }

// Unresponsive probes the named member for a second, directly and through other members, and also
// tries to connect to it. It reports whether every attempt failed.
func (p *Pool) Unresponsive(ctx context.Context, name string) bool {
	if p.usable() != nil || name == p.cfg.Name {
		return false
	}
	return p.prober.unresponsive(ctx, name)
}

// Unsynced reports whether the named member has check results that are not in the catalog yet (its Deps.Unsynced). The member
// replies only if the answer is true, so Unsynced keeps asking until ctx is done and then returns false.
func (p *Pool) Unsynced(ctx context.Context, name string) bool { return p.ask(ctx, name, msgAsk) }

// Stays reports whether the named member runs and has not left, whatever status the pool lists for it. Like Unsynced, it returns
// false when ctx is done.
func (p *Pool) Stays(ctx context.Context, name string) bool { return p.ask(ctx, name, msgStays) }

// ask repeats a question until the member replies or ctx is done, and reports whether it has replied.
func (p *Pool) ask(ctx context.Context, name string, question byte) bool {
	at, known := p.filter.where(name)
	if p.usable() != nil || !known {
		return false
	}
	answered := make(chan time.Duration, 1)
	seq, forget := p.prober.await(answered)
	defer forget()
	for ctx.Err() == nil {
		p.prober.sendMessage(peer{name, at}, question, probeMessage{Node: name, From: p.cfg.Name, Seq: seq})
		select {
		case <-answered:
			return true
		case <-ctx.Done():
		case <-time.After(probePause):
		}
	}
	return false
}

// ConnectionLost reports the named member as a suspect so that it is probed immediately. Call it
// when the member drops a connection and may have died.
func (p *Pool) ConnectionLost(name string) {
	if p.usable() == nil && p.filter.living(name) {
		p.prober.probeUnanswered(name)
	}
}

// Ping probes the named member until it answers or ctx is done, and returns the round-trip time.
// It works even for members that are marked as failed.
func (p *Pool) Ping(ctx context.Context, name string) (time.Duration, error) {
	m, ok := p.Member(name)
	if !ok && p.usable() == nil {
		return 0, fault.Newf(fault.NotFound, "agent: No node found with name '%s'", name)
	}
	return p.PingAt(ctx, name, m.AddrPort())
}

// PingAt is like Ping, but probes the node at all of the given addresses. The node need not be a member.
func (p *Pool) PingAt(ctx context.Context, name string, addrs ...netip.AddrPort) (time.Duration, error) {
	if err := p.usable(); err != nil {
		return 0, err
	}
	answered := make(chan time.Duration, 1)
	tick := time.NewTicker(probePause)
	defer tick.Stop()
	for {
		for _, at := range addrs {
			p.prober.startPing(name, at, answered)
		}
		select {
		case rtt := <-answered:
			return rtt, nil
		case <-ctx.Done():
			return 0, fault.Newf(fault.Unavailable, "member %s does not answer a probe at %s: %w", name, addrs[0], context.Cause(ctx))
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

// connect dials until it succeeds or ctx is done. The kernel accepts connections even for a hung process, so hung processes are
// left for memberlist to detect.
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

// await registers a new sequence number for indirect probes. Until forget is called, a helper's
// result with that number is signaled on the channel.
func (p *prober) await(answered chan<- time.Duration) (seq uint64, forget func()) {
	return p.onResult(func(probeMessage) {
		select {
		case answered <- 0:
		default:
		}
	})
}

// onResult registers a new sequence number, and calls report for each result with it until forget is called. report must not block.
func (p *prober) onResult(report func(probeMessage)) (seq uint64, forget func()) {
	seq = rand.Uint64() // hard to guess, so that others cannot forge a result
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[seq] = report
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
	Keys []byte `codec:",omitempty"`

	NodeID   string                `codec:",omitempty"`
	Services []catalog.ServiceHash `codec:",omitempty"`
	Health   []catalog.LocalHealth `codec:",omitempty"`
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

// probeUnanswered tells the report receivers that the named member did not answer a local probe.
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

// receive handles a probe message from another member. It does not block.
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
	case msgAsk:
		if back, member := p.filter.where(m.From); member && p.unsynced != nil && p.unsynced() {
			p.sendMessage(peer{m.From, back}, msgResult, probeMessage{Seq: m.Seq})
		}
	case msgStays:
		if back, member := p.filter.where(m.From); member && m.Node == p.name && !p.hasLeft() {
			p.sendMessage(peer{m.From, back}, msgResult, probeMessage{Seq: m.Seq})
		}
	case msgHealth:
		p.answerHealth(m)
	case msgSync:
		if _, member := p.filter.where(m.From); member && p.resync != nil {
			p.resync()
		}
	case msgKeys:
		if back, member := p.filter.where(m.From); member && p.keys != nil && !bytes.Equal(m.Keys, p.keys.digest()) {
			p.sendMessage(peer{m.From, back}, msgResult, probeMessage{From: p.name, Seq: m.Seq})
		}
	case msgResult:
		p.mu.Lock()
		report := p.waiting[m.Seq]
		p.mu.Unlock()
		if report != nil {
			report(m)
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
