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

// chunk is the most that one system call reads: eight TLS records.
const chunk = 128 << 10

// buffer is the memory of one direction while it has data. Idle connections have none.
type buffer struct {
	plain  [chunk]byte
	cipher [chunk + 1024]byte // with the overhead of the records
}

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

	in []byte // received, for Read

	mu  sync.Mutex // crypto/tls also writes while it reads: alerts and key updates
	out []byte     // collects writes unless it is nil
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

// collect keeps writes in room until flush.
func (w *wire) collect(room []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = room[:0]
}

func (w *wire) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := write(w.stream, w.out)
	w.out = nil
	return err
}

// write writes all of p.
func write(to stream, p []byte) error {
	raw, err := to.SyscallConn()
	if err != nil || len(p) == 0 {
		return err
	}
	closed := raw.Write(func(fd uintptr) bool {
		for err = nil; len(p) > 0 && err == nil; {
			var n int
			n, err = writeNow(fd, p)
			p = p[n:]
		}
		return err != syscall.EAGAIN
	})
	return cmp.Or(closed, err)
}

// writeError is the failure of a direction's destination. The opposite direction continues,
// because that socket may still have the answer.
type writeError struct{ error }

// direction is one half of an established link.
type direction struct {
	*link
	from stream
	// move passes on what the socket has, until an error: errEmpty, or io.EOF at the regular end.
	move func(l *link, fd uintptr, b *buffer) error
	fd   int32 // of from; for parking
}

// start runs the direction in a new goroutine, whose stack is small, unlike that of a handshake.
func (d *direction) start() { d.p.wg.Go(d.carry) }

// carry moves data until the direction ends or is parked.
func (d *direction) carry() {
	raw, err := d.from.SyscallConn()
	for err == nil {
		wakes := 0
		_ = d.from.SetReadDeadline(time.Now().Add(d.p.cfg.Park))
		stopped := raw.Read(func(fd uintptr) bool {
			b := d.p.buffers.Get().(*buffer)
			err = d.move(d.link, fd, b)
			d.p.buffers.Put(b)
			wakes++
			return err != errEmpty
		})
		if err = cmp.Or(stopped, err); errors.Is(stopped, os.ErrDeadlineExceeded) {
			if err = nil; wakes == 1 && d.park(raw) { // only the first call, which found the socket empty at last
				return
			}
		}
	}
	d.ended(err)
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
		n, err := readNow(fd, b.plain[:])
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
		l.wire.collect(b.cipher[:])
		_, err = l.tls.Write(b.plain[:n])
		if err = cmp.Or(l.wire.flush(), err); err != nil {
			return writeError{err}
		}
		l.counts.sent.Add(uint64(n))
		l.active.Store(true)
	}
}

// decrypt moves data from the peer to the program. It begins with the records that crypto/tls
// has read together with the handshake.
func (l *link) decrypt(fd uintptr, b *buffer) error {
	w := l.wire
	defer func() { w.in = nil }()
	for {
		var n, got int
		var err error
		for n < len(b.plain) && err == nil {
			got, err = l.tls.Read(b.plain[n:])
			n += got
		}
		if n > 0 {
			if err := write(l.plain, b.plain[:n]); err != nil {
				l.plainFailed.Store(err == syscall.ECONNRESET)
				return writeError{err}
			}
			l.counts.received.Add(uint64(n))
			l.active.Store(true)
		}
		if err == errEmpty {
			got, err = readNow(fd, b.cipher[:chunk-16<<10]) // with a partial record from before, it fits into plain
			if w.in = b.cipher[:got]; err == io.EOF && w.ours {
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
