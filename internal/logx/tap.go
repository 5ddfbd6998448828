package logx

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"consul.internal/internal/fault"
	"go.uber.org/zap/zapcore"
)

const (
	// maxListeners limits the number of listeners, since each line is rendered once per listener.
	maxListeners = 16
	// listenerQueue is how many lines may wait for a slow listener: about a second of a
	// busy agent at DEBUG.
	listenerQueue = 512
)

// taps is the set of listeners attached to a logger.
type taps struct {
	mu   sync.Mutex // serializes updates to list
	list atomic.Pointer[[]*Listener]
	// least is the lowest log level of any listener plus the constant "offset", or 0 if there are no listeners.
	least atomic.Int64
}

// offset is added to a log level to make it positive, so that 0 in taps.least can mean "no listeners".
const offset = math.MaxInt8 + 2

func (t *taps) wanted(l zapcore.Level) bool {
	least := t.least.Load()
	return least != 0 && int64(l)+offset >= least
}

func (t *taps) write(e zapcore.Entry, fields []zapcore.Field) {
	list := t.list.Load()
	if list == nil {
		return
	}
	for _, l := range *list {
		if e.Level >= l.level {
			l.offer(l.form(e, fields))
		}
	}
}

// change replaces the listener list with an edited copy. The caller holds t.mu.
func (t *taps) change(edit func([]*Listener) []*Listener) {
	var old []*Listener
	if p := t.list.Load(); p != nil {
		old = *p
	}
	list := edit(slices.Clone(old))
	t.list.Store(&list)
	least := int64(0)
	for _, l := range list {
		if n := int64(l.level) + offset; least == 0 || n < least {
			least = n
		}
	}
	t.least.Store(least)
}

// Listener receives a logger's lines at or above a given level, which may be lower than the
// logger's own. A slow Listener loses lines rather than blocking the logger.
type Listener struct {
	level   zapcore.Level
	form    func(zapcore.Entry, []zapcore.Field) []byte
	lines   chan []byte
	dropped atomic.Uint64
	told    uint64
	close   func()
}

// Listen attaches a Listener for lines at or above level. The caller must close it.
func (l *Logger) Listen(level zapcore.Level, json bool) (*Listener, error) {
	n := &Listener{level: level, form: textLine, lines: make(chan []byte, listenerQueue)}
	if json {
		n.form = jsonLine
	}
	t := &l.taps
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.list.Load(); p != nil && len(*p) >= maxListeners {
		return nil, fault.Newf(fault.RateLimited, "%d clients already follow this agent's log; stop one of them", maxListeners)
	}
	n.close = sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.change(func(list []*Listener) []*Listener {
			return slices.DeleteFunc(list, func(o *Listener) bool { return o == n })
		})
	})
	t.change(func(list []*Listener) []*Listener { return append(list, n) })
	return n, nil
}

func (l *Listener) offer(line []byte) {
	if len(line) > maxLine {
		line = append(line[:maxLine:maxLine], "...\n"...)
	}
	select {
	case l.lines <- line:
	default:
		l.dropped.Add(1)
	}
}

// Lines returns a channel of newline-terminated log lines. The channel is never closed.
func (l *Listener) Lines() <-chan []byte { return l.lines }

// Missed returns a log line that says how many lines were dropped since the last call, or nil if
// none were. It must be called from only one goroutine.
func (l *Listener) Missed() []byte {
	n := l.dropped.Load()
	if n == l.told {
		return nil
	}
	n, l.told = n-l.told, n
	return l.form(droppedEntry("agent.monitor"), droppedFields(n))
}

// Close detaches the listener from its logger. It may be called more than once.
func (l *Listener) Close() { l.close() }
