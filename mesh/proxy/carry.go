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
	// chunk is the most that one system call reads: eight TLS records.
	chunk = 128 << 10
	// smallChunk is the size of a direction's reads until one is full. While the garbage collector
	// pauses the users of buffers, the other directions allocate new ones, and large ones would
	// pause them too.
	smallChunk = 4 << 10
)

// buffer is the memory of one direction while it has data. Idle connections have none.
type buffer struct{ plain, cipher []byte }

func newBuffer(size int) *buffer {
	const recordOverhead = 1024
	return &buffer{make([]byte, size), make([]byte, size+recordOverhead)}
}

// outgrown reports whether a read of n bytes has filled a small buffer.
func (b *buffer) outgrown(n int) bool { return len(b.plain) == smallChunk && n == smallChunk }

// errBulk means that a read has filled a small buffer, and that the socket may have more data.
var errBulk = errors.New("the direction needs a large buffer")

// errEmpty means that a socket has no data now. It is temporary, so that crypto/tls keeps a
// partial record and continues with the next Read.
const errEmpty = syscall.EAGAIN

// wire is the socket below a tls.Conn. After the handshake it lets several records share one
// system call, and never blocks in Read.
type wire struct {
	stream
	ours      bool // the peer is a proxy like this one
	streaming bool // the handshake is over
	heard     bool // the peer has sent something

	in      []byte // received, for Read
	drained bool   // crypto/tls has no complete record

	mu     sync.Mutex // crypto/tls also writes while it reads: alerts and key updates
	out    []byte     // collects writes unless it is nil
	toPeer sender
}

func (w *wire) Read(p []byte) (int, error) {
	if !w.streaming {
		n, err := w.stream.Read(p)
		w.heard = w.heard || n > 0
		return n, err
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

// SetWriteDeadline does nothing. crypto/tls would give its closing alert only 5 s, which
// truncates the stream of a slow reader.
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

// sender writes to a socket without allocating. Garbage from each message would start the
// collector, which delays all connections.
type sender struct {
	raw     syscall.RawConn
	attempt func(fd uintptr) bool // the method try, bound once
	rest    []byte
	err     error
}

// write writes all of p. Each call must have the same socket.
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

// try writes as much as the socket takes, and returns false if it is full.
func (s *sender) try(fd uintptr) bool {
	for s.err = nil; len(s.rest) > 0 && s.err == nil; {
		var n int
		n, s.err = writeNow(fd, s.rest)
		s.rest = s.rest[n:]
	}
	return s.err != syscall.EAGAIN
}

// writeError is the failure of a direction's destination. The opposite direction continues,
// because that socket may still have the answer.
type writeError struct{ error }

// direction is one half of an established link.
type direction struct {
	*link
	from stream
	// move forwards the socket's data until an error: errEmpty, errBulk, or io.EOF at the regular end.
	move func(l *link, fd uintptr, b *buffer) error
	fd   int32 // of from; for parking
}

// start runs the direction in a new goroutine, whose stack is small, unlike that of a handshake.
func (d *direction) start() { d.p.wg.Go(d.carry) }

// carry moves data until the direction ends or is parked.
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
		if err = cmp.Or(stopped, err); errors.Is(stopped, os.ErrDeadlineExceeded) {
			if err = nil; wakes == 1 && d.park(raw) { // no data has arrived since the first call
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
	case err == io.EOF || writing:
	case errors.Is(err, syscall.ETIMEDOUT), err == io.ErrUnexpectedEOF:
		l.end(refuse(reasonBroken, "the peer at %s has vanished or reset the connection: %w", d.from.RemoteAddr(), err))
	default:
		l.abort()
	}
	if l.directions.Add(-1) == 0 {
		l.release()
	}
}

// encrypt moves data from the program to the peer.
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

// decrypt moves data from the peer to the program. It begins with the records that crypto/tls
// has read together with the handshake.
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
			read, err = readNow(fd, b.cipher[:min(len(b.plain), chunk-16<<10)]) // leaves space for a partial record from before
			if w.in = b.cipher[:read]; err == io.EOF && w.ours {
				return io.ErrUnexpectedEOF // only other software ends without the closing alert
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
