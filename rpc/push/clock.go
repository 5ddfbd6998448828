package push

import (
	"encoding/binary"
	"time"
)

// An event carries its age at the time of sending, and may then wait in a stalled connection. The server therefore sends a stamp of its own
// clock with each write. The subscriber subtracts that stamp from its own clock. The smallest difference belongs to a write
// that did not wait, and any excess is a delay.
//
// For example, the stamps 1000 and 2000 arrive at 1020 and 2600. The second write has waited for 580 ms.

const (
	// stampSize is the size of a stamp, which counts the milliseconds since the hello and wraps around. The frame of an event is longer.
	stampSize = 2
	// stampMemory is how long a difference counts at least. It outlasts every stall that a session survives. Older differences are
	// forgotten, because clocks drift, and stand still while a virtual machine is paused.
	stampMemory = 5 * time.Second
)

func stampSince(began time.Time) uint16 { return uint16(time.Since(began).Milliseconds()) }

// appendStamp appends the present stamp, if the subscriber has asked for stamps.
func (c *conn) appendStamp(b []byte) []byte {
	if c.greeted.IsZero() {
		return b
	}
	return binary.BigEndian.AppendUint16(b, stampSince(c.greeted))
}

// senderClock maps a server's stamps to the subscriber's clock. Only the connection's reader uses it.
type senderClock struct {
	began time.Time // when the answer to the hello arrived, which counts as the stamp 0
	sent  time.Time // when the last stamp would have arrived without a delay; zero if the server sends no stamps

	difference    int64     // of the last stamp, in milliseconds
	least, before int64     // the smallest differences of this period and the previous one
	period        time.Time // when this period began
}

func newSenderClock() senderClock { return senderClock{began: time.Now(), period: time.Now()} }

// note takes the stamp that has just arrived. It ignores anything else.
func (c *senderClock) note(stamp []byte) {
	if len(stamp) != stampSize {
		return
	}
	c.difference += int64(int16(stampSince(c.began) - binary.BigEndian.Uint16(stamp) - uint16(c.difference)))
	if time.Since(c.period) > stampMemory {
		c.least, c.before, c.period = c.difference, c.least, time.Now()
	}
	c.least = min(c.least, c.difference)
	c.sent = time.Now().Add(-time.Duration(c.difference-min(c.least, c.before)) * time.Millisecond)
}

// delay returns how long an event has waited that is read now.
func (c *senderClock) delay() time.Duration {
	if c.sent.IsZero() {
		return 0
	}
	return time.Since(c.sent)
}
