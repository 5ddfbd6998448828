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
//
// A lasting excess is either a queue, or a server's clock that has drifted or stood still. Only a round trip tells them apart, so the
// subscriber then sends a probe, which the server answers with a stamp. That stamp has waited no longer than the probe was late, and the
// rest of the excess belongs to the clocks.

const (
	// stampSize is the size of a stamp, which counts the milliseconds since the hello and wraps around. The frame of an event is longer.
	stampSize = 2
	// probeMark is the only byte in the frame of a probe, and of its answer. No CBOR value begins with it.
	probeMark = 0xfe
	// A subscriber probes when all stamps of the last probeAfter have been later than probeDelay.
	probeDelay, probeAfter = 100 * time.Millisecond, time.Second
	// maxRoundTrip limits the round trip that counts as normal for a near server, because a handshake may have been slow for other reasons.
	maxRoundTrip = 300 * time.Millisecond
)

func stampSince(began time.Time) uint16 { return uint16(time.Since(began).Milliseconds()) }

// appendStamp appends the present stamp, if the subscriber has asked for stamps.
func (c *conn) appendStamp(b []byte) []byte {
	if c.greeted.IsZero() {
		return b
	}
	return binary.BigEndian.AppendUint16(b, stampSince(c.greeted))
}

func appendProbe(b []byte) []byte { return append(b, 0, 0, 0, 1, probeMark) }

func isProbe(frame []byte) bool { return len(frame) == 1 && frame[0] == probeMark }

// answerProbe makes the next write answer a probe.
func (c *conn) answerProbe() {
	c.probed.Store(!c.greeted.IsZero())
	c.wake()
}

// senderClock maps a server's stamps to the subscriber's clock. Only the connection's reader uses it.
type senderClock struct {
	began   time.Time // when the answer to the hello arrived, which counts as the stamp 0
	stamped time.Time // when the last stamp arrived; zero if the server sends no stamps

	difference time.Duration // of the last stamp
	baseline   time.Duration // the difference of a stamp that does not wait

	roundTrip time.Duration // the shortest one so far
	late      time.Time     // since when all stamps have been late, or zero
	probed    time.Time     // when the unanswered probe was sent, or zero

}

func newSenderClock(roundTrip time.Duration) senderClock {
	return senderClock{began: time.Now(), roundTrip: roundTrip}
}

// note takes the stamp that has just arrived, and ignores anything else. It reports whether the caller must send a probe.
func (c *senderClock) note(stamp []byte) (probe bool) {
	if len(stamp) != stampSize {
		return false
	}
	change := int16(stampSince(c.began) - binary.BigEndian.Uint16(stamp) - uint16(c.difference.Milliseconds()))
	c.difference += time.Duration(change) * time.Millisecond
	c.stamped, c.baseline = time.Now(), min(c.baseline, c.difference)
	switch {
	case c.difference-c.baseline <= probeDelay:
		c.late = time.Time{}
	case c.late.IsZero():
		c.late = c.stamped
	case time.Since(c.late) >= probeAfter && c.probed.IsZero():
		c.late, c.probed = c.stamped, c.stamped
		return true
	}
	return false
}

// answered records that the last stamp has answered the probe.
func (c *senderClock) answered() {
	if c.probed.IsZero() {
		return
	}
	took := time.Since(c.probed)
	c.probed, c.roundTrip = time.Time{}, min(c.roundTrip, took)
	c.baseline = max(c.baseline, c.difference-(took-c.roundTrip))
}

// delay returns how long an event has waited that is read now.
func (c *senderClock) delay() time.Duration {
	if c.stamped.IsZero() {
		return 0
	}
	return time.Since(c.stamped) + c.difference - c.baseline
}
