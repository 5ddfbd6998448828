// Package pace keeps large transfers from filling the queues of a narrow path (G18).
//
// TCP sends until a queue overflows, so heartbeats and small calls would wait for seconds, also on other connections. A Window
// limits the bytes in flight to what the path carries without much queueing. It needs echoes from the peer. Package push has frames
// for them, and Conn adds them to any other connection.
package pace

import "time"

const (
	// Piece is how much a sender writes between two looks at its Window.
	Piece = 8 << 10
	// minWindow and maxWindow bound the window size in bytes. Sending minWindow takes half a second at 256 kbit/s. maxWindow allows
	// 300 Mbit/s with a round trip of 100 ms.
	minWindow = 2 * Piece
	maxWindow = 4 << 20
	// maxQueueing is how long data may wait in the network before the window shrinks.
	maxQueueing = 100 * time.Millisecond
	// marksPerWindow spaces the marks of a large window, whose echoes would otherwise cost as much CPU as the data.
	marksPerWindow = 8
	// unusedFor is how long a window keeps its size without being used. The path may have changed since, as when a backup line has
	// taken over. TCP forgets its window for the same reason (RFC 2861).
	unusedFor = time.Second
	// lateFor is how long the smallest window may meet late echoes before the base RTT expires.
	lateFor = 2 * time.Second
)

// Window limits the bytes in flight on a connection. The sender writes a mark every so many bytes, and measures the queueing delay
// by the time until the peer's echo. The zero value is ready for use.
type Window struct {
	extra    int // the size beyond minWindow
	flying   int // bytes in flight: sent, and not yet acknowledged by an echo
	unmarked int // bytes sent since the last mark
	marks    []mark
	fastest  time.Duration // the base RTT: the shortest round trip, until it expires
	late     lateEchoes
	used     time.Time // when half of the window was last in flight, or it began anew
}

// lateEchoes describes the present run of late echoes at the smallest window.
//
// A route that has grown longer looks like a queue, so the base RTT must expire, as in LEDBAT (RFC 6817). But senders that share a narrow
// line would then take each other's queues for the route, and raise them in turn. A packet pair tells the two cases apart: the echoes of
// two pieces follow each other closely only if the line is wide. The smallest windows cause no queue on such a line.
type lateEchoes struct {
	first, last time.Time
	least       time.Duration // the shortest of their round trips
	all, paired int
}

// add notes an echo, and returns the new base RTT if the former one has expired.
func (l *lateEchoes) add(took time.Duration) (base time.Duration, expired bool) {
	now := time.Now()
	if l.all == 0 {
		l.first, l.least = now, took
	} else if now.Sub(l.last) < maxQueueing/4 {
		l.paired++
	}
	l.all, l.last, l.least = l.all+1, now, min(l.least, took)
	if now.Sub(l.first) < lateFor {
		return 0, false
	}
	base, expired = l.least, 3*l.paired >= l.all // every second echo ends a pair
	*l = lateEchoes{}
	return base, expired
}

type mark struct {
	bytes  int // sent since the previous mark
	flying int // Window.flying when the mark was sent
	at     time.Time
}

// Open reports whether the sender may send more.
func (w *Window) Open() bool { return w.flying < minWindow+w.extra }

// Sent records n sent bytes, and reports whether the caller must send a mark next. A full window always ends with a mark.
func (w *Window) Sent(n int) bool {
	now := time.Now()
	if len(w.marks) == 0 && now.Sub(w.used) > unusedFor {
		*w = Window{used: now}
	}
	w.flying += n
	w.unmarked += n
	if 2*w.flying >= minWindow+w.extra {
		w.used = now
	}
	if w.unmarked < Piece || (w.Open() && w.unmarked < (minWindow+w.extra)/marksPerWindow) {
		return false
	}
	w.marks = append(w.marks, mark{w.unmarked, w.flying, now})
	w.unmarked = 0
	return true
}

// Echoed handles the echo of the oldest mark, and resizes the window. It reports false if no mark is outstanding.
func (w *Window) Echoed() bool {
	if len(w.marks) == 0 {
		return false
	}
	m := w.marks[0]
	w.marks, w.flying = w.marks[1:], w.flying-m.bytes
	took := max(time.Since(m.at), 1)
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	if took <= w.fastest+maxQueueing || m.flying > 2*minWindow {
		w.late = lateEchoes{}
	} else if base, expired := w.late.add(took); expired {
		w.fastest = base
	}
	// The network delivered m.flying bytes during this round trip. fits is the window size that causes a delay of maxQueueing at
	// that rate.
	fits := int(min(float64(m.flying)*float64(w.fastest+maxQueueing)/float64(took), maxWindow))
	if took < w.fastest+maxQueueing/4 && m.flying >= minWindow { // no queue at all, so a far path doubles its window as TCP does
		fits = max(fits, min(2*m.flying, maxWindow))
	}
	if took > w.fastest+maxQueueing {
		w.extra = max(0, min(w.extra, fits-minWindow))
	} else {
		w.extra = max(w.extra, min(w.extra+m.bytes, fits-minWindow))
	}
	if len(w.marks) == 0 && !w.Open() { // the window has shrunk below the unmarked bytes, for which no echo will come
		w.extra = w.flying + 1 - minWindow
	}
	return true
}
