package push

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

// conn is the server's side of an agent's connection.
type conn struct {
	net.Conn
	in         *bufio.Reader
	server     *Server
	node       string    // name of the agent, "" if unknown
	relayed    bool      // the session is for a remote datacenter
	expires    time.Time // of the agent's certificate; zero without one
	greeted    time.Time // when the hello arrived; zero unless it asks for stamps
	subscriber view.Subscriber
	interval   time.Duration // time between heartbeats
	beat       atomic.Bool   // the next event should be a heartbeat
	probed     atomic.Bool   // the next write should answer a probe
	timer      *time.Timer   // triggers the next heartbeat
	retry      *time.Timer   // wakes the connection at the time requested by subscriber.Next
	writeState writeState    // guarded by writers.mu
	queuedAt   time.Time     // guarded by writers.mu
	pings      pings
	questions  questions
	shared     atomic.Pointer[sharedConn] // set only for a shared connection, which has its own writer
}

// run serves the agent until either side ends the session.
func (c *conn) run() error {
	ctx, cancel := context.WithCancel(rpc.WithConn(context.Background(), c.Conn))
	defer cancel()
	h, err := c.readHello()
	if err != nil {
		return err
	}
	if err := c.checkRelease(h); err != nil {
		return err
	}
	r := Request{h.Datacenter, h.Hop, h.Node, h.Limit} // unchanged, because an opRetry must name the request as the peer sent it
	if untrusted := c.server.deps.Untrusted; untrusted != nil && untrusted(c.Conn) {
		h.Node = ""
	}
	if h.Stamps {
		c.greeted = time.Now()
	}
	if h.Shared {
		if err := c.answerHello(answer{Version: version, Shared: true, Probes: true, Queries: true}); err != nil {
			return err
		}
		c.node = h.Node
		c.shared.Store(newSharedConn(c))
		return c.shared.Load().run(ctx, r)
	}
	if c.subscriber, err = c.server.admit(ctx, r, c.wake); err == nil {
		c.node, c.pings.offered, c.relayed = h.Node, h.Pings, h.Datacenter != ""
		c.questions.offered = h.Questions
	}
	if err := errors.Join(err, c.answerHello(answerOf(err))); err != nil {
		if c.subscriber != nil {
			_ = c.subscriber.Close() // never fails
		}
		return err
	}
	c.timer = time.AfterFunc(c.interval, c.wakeBeat)
	c.retry = time.AfterFunc(maxAge, c.wake)
	defer func() {
		c.timer.Stop()
		c.retry.Stop()
		_ = c.subscriber.Close() // never fails
	}()
	if c.node != "" {
		c.expires = expiryOf(c.Conn)
		limitUnacknowledged(c.Conn)
		defer c.endQuestions(inquiry.Disconnected)
		defer c.server.list(c)()
	}
	c.beat.Store(true)
	c.server.writers.done(c, true)
	for {
		data, err := readFrame(c.in, c.frameLimit())
		if err != nil {
			return err
		}
		switch {
		case len(data) == 0:
			c.wakeBeat()
		case isProbe(data):
			c.answerProbe()
		case data[0] == pongMark:
			err = c.receivePong(ctx, data[1:])
		case data[0] == questionMark:
			err = c.receiveAnswer(data[1:])
		default:
			err = c.server.sendAsk(c.subscriber, data)
		}
		if err != nil {
			return err
		}
	}
}

// wake queues the connection for a writer. It never blocks.
func (c *conn) wake() {
	if shared := c.shared.Load(); shared != nil {
		notify.Signal(shared.woken)
		return
	}
	c.server.writers.add(c)
}

func (c *conn) wakeBeat() {
	c.beat.Store(true)
	c.wake()
}

// untilBeat returns the time until the next heartbeat, at most interval. It aligns the heartbeats of all agents to a few time slots
// per interval, because waking up costs the server more than sending a heartbeat.
func untilBeat(now time.Time, interval time.Duration, agents int) time.Duration {
	const agentsPerSlot, maxSlots = 50, 20
	slots := min(1+agents/agentsPerSlot, maxSlots)
	return interval - time.Duration(now.UnixNano())%(interval/time.Duration(slots))
}

// untilNextBeat returns the delay between the heartbeat e and the next heartbeat. The delay can be shorter for relayed data, which
// has already aged on its way and could turn stale within a full interval.
func (c *conn) untilNextBeat(e *view.Event) time.Duration {
	const margin = 300 * time.Millisecond // for a busy machine or network
	next := untilBeat(time.Now(), c.interval, c.server.Sessions())
	if !c.relayed || e.LeaderAge >= steer.StaleAfter || e.Position == (view.Position{}) {
		return next
	}
	return min(next, max(steer.StaleAfter-margin-e.LeaderAge, minHeartbeat))
}

// flush sends the subscriber's pending events. It uses buf as scratch space and returns it for
// reuse.
func (c *conn) flush(buf []byte, write func([]byte) error) ([]byte, error) {
	const full = 32 << 10 // batch several events per system call
	buf = buf[:0]
	if c.pings.due.Swap(false) {
		buf = append(buf, make([]byte, lengthSize)...)
	}
	if c.probed.Swap(false) {
		buf = appendProbe(c.appendStamp(append(buf, 0, 0, 0, stampSize)))
	}
	for stamped := false; ; {
		e, ok, again, err := c.subscriber.Next(c.beat.Swap(false))
		if err != nil {
			return buf, err
		}
		if !ok {
			if !again.IsZero() {
				c.retry.Reset(time.Until(again))
			}
			break
		}
		if e.Heartbeat {
			c.timer.Reset(c.untilNextBeat(&e))
		}
		if !stamped && !c.greeted.IsZero() {
			buf, stamped = c.appendStamp(append(buf, 0, 0, 0, stampSize)), true
		}
		if buf, err = appendEvent(buf, c.server.codec, &e); err != nil {
			return buf, err
		}
		if len(buf) >= full {
			if err := write(buf); err != nil {
				return buf, err
			}
			buf, stamped = buf[:0], false
		}
	}
	if buf = c.questions.appendUnsent(buf); len(buf) == 0 {
		return buf, nil
	}
	return buf, write(buf)
}
