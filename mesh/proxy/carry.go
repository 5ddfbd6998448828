package proxy

import (
	"cmp"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// chunk is the maximum size of a single read: eight TLS records.
	chunk = 128 << 10
	// smallChunk is the initial read size of each direction of a connection. It applies until a read fills the buffer.
	//
	// The size is small because of garbage collection. Goroutines that the collector stalls keep their pooled buffers, so other
	// goroutines must allocate new buffers. Large allocations would stall those goroutines too.
	smallChunk = 4 << 10
)

// buffer is the scratch space that one direction of a connection borrows while copying. Idle connections hold no buffers.
type buffer struct{ plain, cipher []byte }

func newBuffer(size int) *buffer {
	const recordOverhead = 1024
	return &buffer{make([]byte, size), make([]byte, size+recordOverhead)}
}

// outgrown reports whether a read of n bytes has filled a small buffer.
func (b *buffer) outgrown(n int) bool { return len(b.plain) == smallChunk && n == smallChunk }

// errBulk means that a read has filled a small buffer, and that the socket may have more data.
var errBulk = errors.New("the direction needs a large buffer")

// errEmpty means that a socket has no data available. It is a temporary error, so crypto/tls
// keeps any partial record and resumes on the next Read.
const errEmpty = syscall.EAGAIN

// wire is the connection underlying a tls.Conn. After the handshake it batches several records
// into one system call and never blocks in Read.
type wire struct {
	stream
	ours      bool // the peer is also a built-in proxy
	streaming bool // the handshake has completed
	heard     bool // the peer has sent something

	in      []byte // received bytes that Read has not yet returned
	drained bool   // crypto/tls has no complete record
	eof     bool   // the socket has reached its end

	mu     sync.Mutex // needed because crypto/tls writes alerts and key updates from Read
	out    []byte     // if non-nil, buffers writes until flush
	toPeer sender
}

func (w *wire) Read(p []byte) (int, error) {
	if !w.streaming {
		n, err := w.stream.Read(p)
		w.heard = w.heard || n > 0
		return n, err
	}
	if w.eof {
		return 0, io.EOF
	}
	if len(w.in) == 0 {
		return 0, errEmpty
	}
	n := copy(p, w.in)
	w.in = w.in[n:]
	return n, nil
}

func (w *wire) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.out == nil {
		return w.stream.Write(p)
	}
	w.out = append(w.out, p...)
	return len(p), nil
}

// SetWriteDeadline is a no-op. Otherwise crypto/tls would allow only 5s for its close_notify
// alert, truncating the stream for a slow reader.
func (w *wire) SetWriteDeadline(time.Time) error { return nil }

// collect buffers writes in scratch until flush.
func (w *wire) collect(scratch []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = scratch[:0]
}

func (w *wire) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.toPeer.write(w.stream, w.out)
	w.out = nil
	return err
}

// sender writes to a socket without allocating. Per-message garbage would trigger GC cycles,
// which delay all connections.
type sender struct {
	raw     syscall.RawConn
	attempt func(fd uintptr) bool // s.try, cached to avoid allocating a method value
	rest    []byte
	err     error
}

// write writes all of p. Every call must pass the same socket.
func (s *sender) write(to stream, p []byte) (err error) {
	if s.attempt == nil {
		if s.raw, err = to.SyscallConn(); err != nil {
			return err
		}
		s.attempt = s.try
	}
	s.rest = p
	err = s.raw.Write(s.attempt)
	s.rest = nil // an idle connection must not keep the buffer
	return cmp.Or(err, s.err)
}

// try writes as much of s.rest as possible and returns false if the socket would block.
func (s *sender) try(fd uintptr) bool {
	for s.err = nil; len(s.rest) > 0 && s.err == nil; {
		var n int
		n, s.err = writeNow(fd, s.rest)
		s.rest = s.rest[n:]
	}
	return s.err != syscall.EAGAIN
}

// writeError wraps a failure to write to a direction's destination. The reverse direction keeps
// running, because that socket may still hold an unread response.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

// timedOut reports whether err means that the kernel has given up on a peer. The kernel reports the last ICMP error instead of
// ETIMEDOUT if it received one.
func timedOut(err error) bool {
	return errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// direction is one half of a proxied connection: application to peer, or peer to application.
type direction struct {
	*link
	from stream
	// move forwards data until it hits an error, such as errEmpty, errBulk or (on a clean close) io.EOF.
	move func(l *link, fd uintptr, b *buffer) error
	fd   int32 // file descriptor of the source socket, used for parking
}

// start runs d in a fresh goroutine, to avoid holding on to the handshake's large stack.
func (d *direction) start() { d.p.wg.Go(d.carry) }

// carry copies data until the direction ends, or until it is idle and handed to epoll (parked).
func (d *direction) carry() {
	raw, err := d.from.SyscallConn()
	var wakes int
	var buffers *sync.Pool
	readable := func(fd uintptr) bool {
		if err = d.moveWith(buffers, fd); err == errBulk {
			buffers = &d.p.large
			err = d.moveWith(buffers, fd)
		}
		wakes++
		return err != errEmpty
	}
	for err == nil {
		wakes, buffers = 0, &d.p.small
		_ = d.from.SetReadDeadline(time.Now().Add(d.p.cfg.Park))
		stopped := raw.Read(readable)
		err = cmp.Or(stopped, err)
		if errors.Is(stopped, os.ErrDeadlineExceeded) {
			err = nil
			if wakes == 1 && d.park(raw) { // no data has arrived since the first call
				return
			}
		}
	}
	d.ended(err)
}

func (d *direction) moveWith(buffers *sync.Pool, fd uintptr) error {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	return d.move(d.link, fd, b)
}

func (d *direction) park(raw syscall.RawConn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.aborted && d.p.parking.park(d, raw)
}

func (d *direction) ended(err error) {
	l := d.link
	switch _, writing := err.(writeError); {
	case writing && timedOut(err): // Abort the link: the write consumed the socket error, so the socket's reader would see a clean EOF.
		l.end(refuse(reasonBroken, "the receiver has vanished: %w", err))
	case err == io.EOF || writing:
	case timedOut(err), err == io.ErrUnexpectedEOF:
		l.end(refuse(reasonBroken, "the peer at %s has vanished or reset the connection: %w", d.from.RemoteAddr(), err))
	default:
		l.abort()
	}
	if l.directions.Add(-1) == 0 {
		l.release()
	}
}

// encrypt copies data from the local application to the peer over TLS.
func (l *link) encrypt(fd uintptr, b *buffer) error {
	for {
		n, err := readNow(fd, b.plain)
		if err == io.EOF {
			if l.plainFailed.Load() {
				return syscall.ECONNRESET
			}
			if l.tls.CloseWrite() == nil && !l.wire.ours {
				_ = l.wire.CloseWrite()
			}
		}
		if err != nil {
			return err
		}
		l.wire.collect(b.cipher)
		_, err = l.tls.Write(b.plain[:n])
		if err = cmp.Or(l.wire.flush(), err); err != nil {
			return writeError{err}
		}
		l.counts.sent.Add(uint64(n))
		l.active.Store(true)
		if b.outgrown(n) {
			return errBulk
		}
	}
}

// decrypt copies data from the peer to the local application, starting with any records that
// crypto/tls buffered during the handshake.
func (l *link) decrypt(fd uintptr, b *buffer) error {
	w := l.wire
	defer func() { w.in = nil }()
	for read := 0; ; {
		var n, got int
		var err error
		if w.drained && len(w.in) == 0 {
			err = errEmpty
		}
		for n < len(b.plain) && err == nil {
			got, err = l.tls.Read(b.plain[n:])
			n += got
		}
		if n > 0 {
			if err := l.toPlain.write(l.plain, b.plain[:n]); err != nil {
				l.plainFailed.Store(err == syscall.ECONNRESET)
				return writeError{err}
			}
			l.counts.received.Add(uint64(n))
			l.active.Store(true)
		}
		if w.drained = err == errEmpty; w.drained {
			if b.outgrown(read) {
				return errBulk
			}
			read, err = readNow(fd, b.cipher[:min(len(b.plain), chunk-16<<10)]) // leave room for a previously buffered partial record
			w.in = b.cipher[:read]
			if err == io.EOF && w.ours {
				return io.ErrUnexpectedEOF // a built-in proxy always sends close_notify
			}
			if w.eof = err == io.EOF; w.eof {
				_, err = l.tls.Read(b.plain) // io.ErrUnexpectedEOF if a record is incomplete
			}
		}
		if err == io.EOF {
			_ = l.plain.CloseWrite()
		}
		if err != nil {
			return err
		}
	}
}
