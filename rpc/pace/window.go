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
)

// Window limits the bytes in flight on a connection. The sender writes a mark every so many bytes, and measures the queueing delay
// by the time until the peer's echo. The zero value is ready for use.
type Window struct {
	extra    int // the size beyond minWindow
	flying   int // bytes in flight: sent, and not yet acknowledged by an echo
	unmarked int // bytes sent since the last mark
	marks    []mark
	fastest  time.Duration // the shortest round trip
	used     time.Time     // when half of the window was last in flight, or it began anew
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
