//go:build !portable

package udp

import (
	"net/netip"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Batch reads several datagrams from a socket at once and sends their replies. It is used by
// one goroutine and does not allocate.
type Batch struct {
	s *Socket
	n int // number of datagrams

	in, out [BatchSize]message
	iovs    [BatchSize]unix.Iovec // shared by in and out, because a reply overwrites its query
	peers   [BatchSize]peer
	bufs    [BatchSize][]byte
	ready   int // number of replies
	sent    int

	arrivals arrivals

	waited bool // Read had to wait
	errno  syscall.Errno

	// Method values, allocated once.
	receiving func(fd uintptr) bool
	sending   func(fd uintptr)
}

// message mirrors the kernel's struct mmsghdr.
type message struct {
	hdr unix.Msghdr
	n   uint32
}

// NewBatch allocates the buffers for batched reads and writes on s.
func NewBatch(s *Socket) *Batch {
	b := &Batch{s: s, arrivals: newArrivals()}
	b.receiving, b.sending = b.receive, func(fd uintptr) { s.write(fd, b.send) }
	mem := make([]byte, BatchSize*Buffer)
	for i := range BatchSize {
		b.bufs[i] = mem[i*Buffer : (i+1)*Buffer]
		b.iovs[i].Base = &b.bufs[i][0]
		for _, m := range []*message{&b.in[i], &b.out[i]} {
			m.hdr.Iov = &b.iovs[i]
			m.hdr.SetIovlen(1)
			m.hdr.Name = (*byte)(unsafe.Pointer(&b.peers[i].name))
			if s.wildcard {
				m.hdr.Control = &b.peers[i].local.control[0]
			}
		}
	}
	return b
}

// Read refills the batch with pending datagrams, blocking until there is at least one. It
// reports whether it had to wait. Datagrams may remain pending even if the batch is not full.
func (b *Batch) Read() (waited bool, err error) {
	b.n, b.ready, b.errno, b.waited = 0, 0, 0, false
	if b.s.isAdapted() {
		return true, b.readOne()
	}
	for i := range BatchSize {
		b.iovs[i].SetLen(Buffer)
		b.in[i].hdr.Namelen = unix.SizeofSockaddrInet6
		if b.in[i].hdr.Control != nil {
			b.in[i].hdr.SetControllen(localAddrLen)
		}
	}
	err = b.s.read(b.receiving)
	if err == nil && b.errno != 0 {
		err = b.errno
	}
	for i := range b.n {
		if h := &b.in[i].hdr; h.Control != nil {
			b.peers[i].local.received(h)
		}
	}
	return b.waited, err
}

// readOne waits for a datagram of an adapted socket.
func (b *Batch) readOne() error {
	n, from, err := b.s.c.ReadFromUDPAddrPort(b.bufs[0])
	if err == nil {
		b.n, b.in[0].n, b.peers[0].name = 1, uint32(n), sockaddr(from)
		b.arrivals.first = time.Since(b.arrivals.base)
	}
	return err
}

// receive reads the pending datagrams and notes when they arrived (see arrivals). It reports false if there are none.
func (b *Batch) receive(fd uintptr) (done bool) {
	a := &b.arrivals
	now := time.Since(a.base)
	stamps, most := a.wantsStamp(now), BatchSize
	if stamps {
		most = 1
	}
	switch errno := b.fill(fd, most); {
	case errno == syscall.EAGAIN:
		a.empty, b.waited = now, true
		return false
	case errno != 0:
		b.errno = errno
		return true
	case stamps:
		a.first = a.stamp(fd)
		a.last = a.first
		if now-a.first > shortWait {
			most = BatchSize
			if b.fill(fd, most) == 0 {
				a.last = max(a.first, a.stamp(fd))
			}
		}
		a.stamped, a.wait = now, max(now-a.last, 0)
	default:
		a.first = max(now-a.wait, a.empty)
		a.last = a.first
	}
	if b.n < most {
		a.empty = now
	}
	return true
}

// fill adds pending datagrams until the batch has most of them. RawSyscall6 is safe here because the call never blocks.
func (b *Batch) fill(fd uintptr, most int) syscall.Errno {
	for {
		n, _, errno := syscall.RawSyscall6(unix.SYS_RECVMMSG, fd,
			uintptr(unsafe.Pointer(&b.in[b.n])), uintptr(most-b.n), unix.MSG_DONTWAIT, 0, 0)
		if errno == 0 {
			b.n += int(n)
		}
		if errno != syscall.EINTR {
			return errno
		}
	}
}

func (b *Batch) Len() int { return b.n }

// Query returns the i'th datagram, truncated to Buffer bytes.
func (b *Batch) Query(i int) []byte { return b.bufs[i][:min(b.in[i].n, Buffer)] }

// Buffer returns the i'th datagram's whole buffer, into which the caller writes the reply.
func (b *Batch) Buffer(i int) []byte { return b.bufs[i] }

// From returns the sender of the i'th datagram.
func (b *Batch) From(i int) netip.AddrPort { return b.peers[i].addr() }

// LocalAddr returns the address that a datagram was sent to, for Socket.Write.
func (b *Batch) LocalAddr(i int) LocalAddr { return b.peers[i].local }

// Reply queues the first n bytes of Buffer(i) as the reply to the i'th datagram.
func (b *Batch) Reply(i, n int) {
	out := &b.out[b.ready].hdr
	b.iovs[i].SetLen(n)
	out.Iov, out.Name, out.Namelen = &b.iovs[i], b.in[i].hdr.Name, b.in[i].hdr.Namelen
	if out.Control != nil {
		out.Control = &b.peers[i].local.control[0]
		out.SetControllen(int(b.peers[i].local.n))
	}
	b.ready++
}

// Flush sends the replies. Failures are only counted: the clients retry.
func (b *Batch) Flush() {
	switch {
	case b.ready == 0:
	case b.s.isAdapted():
		_ = b.s.Write(b.bufs[0][:b.iovs[0].Len], &b.peers[0].local, b.From(0))
	default:
		b.sent = 0
		if b.s.control(b.sending); b.sent < b.ready {
			b.s.unsent.Add(uint64(b.ready - b.sent))
		}
	}
	b.ready = 0
}

// send transmits the remaining replies. It reports false if the socket's send buffer is full.
func (b *Batch) send(fd uintptr) (done bool) {
	for b.sent < b.ready {
		n, _, errno := syscall.RawSyscall6(unix.SYS_SENDMMSG, fd,
			uintptr(unsafe.Pointer(&b.out[b.sent])), uintptr(b.ready-b.sent), unix.MSG_DONTWAIT, 0, 0)
		switch errno {
		case 0:
			b.sent += int(n)
		case syscall.EAGAIN:
			return false
		case syscall.EINTR:
		default:
			b.sent++ // skip a reply that cannot be sent
			b.s.unsent.Add(1)
		}
	}
	return true
}
