package push

import (
	"bufio"
	"context"
	"net"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/view"
)

// conn is the server's side of an agent's connection.
type conn struct {
	net.Conn
	in         *bufio.Reader
	server     *Server
	node       string // name of the agent, "" if unknown
	version    int    // of the agent's protocol
	subscriber view.Subscriber
	interval   time.Duration // time between heartbeats
	beat       atomic.Bool   // the next event should be a heartbeat
	timer      *time.Timer   // triggers the next heartbeat
	retry      *time.Timer   // wakes the connection at the time requested by subscriber.Next
	turn       turn          // guarded by writers.mu
	queuedAt   time.Time     // guarded by writers.mu
	pings      pings
}

// run serves the agent until either side ends the session.
func (c *conn) run() error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if err := c.handshake(ctx); err != nil {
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
	if c.pings.offered {
		defer c.server.list(c)()
	}
	c.beat.Store(true)
	c.server.writers.done(c, true)
	for {
		data, err := readFrame(c.in, maxAsk)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			c.wakeBeat()
			continue
		}
		if data[0] == pongMark {
			if err := c.receivePong(ctx, data[1:]); err != nil {
				return err
			}
			continue
		}
		var a view.Ask
		if err := c.server.codec.Decode(data, &a); err != nil {
			return fault.Newf(fault.Invalid, "could not decode a catalog subscription of an agent: %w", err)
		}
		a.Subject = a.Subject.FromLegacy()
		if err := c.subscriber.Send(a); err != nil {
			return err
		}
	}
}

// wake queues the connection for a writer. It never blocks.
func (c *conn) wake() { c.server.writers.add(c) }

func (c *conn) wakeBeat() {
	c.beat.Store(true)
	c.wake()
}

// untilBeat returns the time until the next heartbeat, at most interval. The agents' heartbeats share a few slots
// of each interval, because waking up costs the server more than sending a heartbeat.
func untilBeat(now time.Time, interval time.Duration, agents int) time.Duration {
	const agentsPerSlot, maxSlots = 50, 20
	slots := min(1+agents/agentsPerSlot, maxSlots)
	return interval - time.Duration(now.UnixNano())%(interval/time.Duration(slots))
}

// flush sends the subscriber's pending events. It uses buf as scratch space and returns it for
// reuse.
func (c *conn) flush(buf []byte, write func([]byte) error) ([]byte, error) {
	const full = 32 << 10 // batch several events per system call
	buf = buf[:0]
	if c.pings.due.Swap(false) {
		buf = append(buf, make([]byte, lengthSize)...)
	}
	for {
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
			c.timer.Reset(untilBeat(time.Now(), c.interval, c.server.Sessions()))
		}
		if buf, err = appendEvent(buf, c.server.codec, &e, c.version); err != nil {
			return buf, err
		}
		if len(buf) >= full {
			if err := write(buf); err != nil {
				return buf, err
			}
			buf = buf[:0]
		}
	}
	if len(buf) == 0 {
		return buf, nil
	}
	return buf, write(buf)
}
