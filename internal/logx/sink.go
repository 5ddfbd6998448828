package logx

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxQueued is how many lines may wait for a slow writer. That is a few seconds of output from
	// a busy server at DEBUG: about 1 MB, or 64 MiB if every line is maxLine long.
	maxQueued = 4096
	// maxLine is the length in bytes beyond which a queued line is truncated.
	maxLine = 16 << 10
	// CloseTimeout is how long Close waits for a blocked sink.
	CloseTimeout = time.Second
)

// Sink is a writer that never blocks its caller, so that a full pipe cannot stall a server.
// A goroutine writes the queued lines; when the queue is full, lines are dropped and counted.
type Sink struct {
	w       io.Writer
	report  func(dropped uint64) []byte
	queue   chan []byte
	quit    chan struct{}
	done    chan struct{}
	once    sync.Once
	dropped atomic.Uint64
}

// NewSink returns a Sink that writes to w. The report function renders a notice about dropped
// lines, which is written once w has caught up.
func NewSink(w io.Writer, report func(dropped uint64) []byte) *Sink {
	s := &Sink{w: w, report: report, queue: make(chan []byte, maxQueued), quit: make(chan struct{}), done: make(chan struct{})}
	go s.run() // stopped by Close, which waits up to CloseTimeout
	return s
}

// Write queues p as one line. Unlike most writers it retains p, so the caller must not reuse it.
func (s *Sink) Write(p []byte) (int, error) {
	line := p
	if len(line) > maxLine {
		line = append(line[:maxLine:maxLine], "...\n"...)
	}
	select {
	case <-s.quit:
		s.dropped.Add(1)
	case s.queue <- line:
	default:
		s.dropped.Add(1)
	}
	return len(p), nil
}

// Dropped returns the number of dropped lines.
func (s *Sink) Dropped() uint64 { return s.dropped.Load() }

func (s *Sink) run() {
	defer close(s.done)
	var told uint64
	write := func(line []byte) {
		_, _ = s.w.Write(line) // nowhere to report a failed log write
		if n := s.dropped.Load(); n > told && len(s.queue) == 0 {
			_, _ = s.w.Write(s.report(n - told))
			told = n
		}
	}
	for {
		select {
		case line := <-s.queue:
			write(line)
		case <-s.quit:
			for {
				select {
				case line := <-s.queue:
					write(line)
				default:
					return
				}
			}
		}
	}
}

// ErrBlocked reports that lines were lost because the sink was blocked.
var ErrBlocked = errors.New("the agent's log output is blocked; its last lines are lost: check the program or disk that receives the log")

// Close writes the queued lines and stops. It gives up after CloseTimeout, since a
// blocked write cannot be interrupted.
func (s *Sink) Close() error {
	s.once.Do(func() { close(s.quit) })
	t := time.NewTimer(CloseTimeout)
	defer t.Stop()
	select {
	case <-s.done:
		return nil
	case <-t.C:
		return ErrBlocked
	}
}
