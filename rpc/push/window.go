package push

import "time"

const (
	// minWindow and maxWindow bound the window size in bytes. Sending minWindow takes half a second at 256 kbit/s. maxWindow allows
	// 300 Mbit/s with a round trip of 100 ms.
	minWindow = 2 * partSize
	maxWindow = 4 << 20
	// maxQueueing is how long data may wait in the network before the window shrinks.
	maxQueueing = 100 * time.Millisecond
)

// window limits the bytes in flight on a shared connection. Without it, a large transfer would fill the buffers of a slow network
// and delay the heartbeat. The sender writes an opMark after every partSize bytes, and measures the queueing delay by the time
// until the peer's opEcho.
type window struct {
	extra    int // the size beyond minWindow
	flying   int // bytes in flight: sent, and not yet acknowledged by an opEcho
	unmarked int // bytes sent since the last opMark
	marks    []mark
	fastest  time.Duration // the shortest round trip
}

type mark struct {
	bytes  int // sent since the previous opMark
	flying int // window.flying when the mark was sent
	at     time.Time
}

func (w *window) open() bool { return w.flying < minWindow+w.extra }

// sent records n sent bytes, and reports whether the caller must send an opMark next.
func (w *window) sent(n int) bool {
	w.flying += n
	if w.unmarked += n; w.unmarked < partSize {
		return false
	}
	w.marks = append(w.marks, mark{w.unmarked, w.flying, time.Now()})
	w.unmarked = 0
	return true
}

// echoed handles the opEcho for the oldest opMark, and resizes the window. It reports false if no opMark is outstanding.
func (w *window) echoed() bool {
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
	if took > w.fastest+maxQueueing {
		w.extra = max(0, min(w.extra, fits-minWindow))
	} else {
		w.extra = max(w.extra, min(w.extra+m.bytes, fits-minWindow))
	}
	return true
}
