//go:build !portable

package proxy

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// parking watches the sockets of idle connections with epoll, so that their directions need no goroutines. Goroutine stacks would
// otherwise account for half of an idle connection's memory.
type parking struct {
	epoll *os.File // nil before open
	fd    int

	mu     sync.Mutex
	parked map[int32]*direction // keyed by file descriptor
}

func (k *parking) open() (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.fd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return err
	}
	if err := unix.SetNonblock(k.fd, true); err != nil { // lets the Go runtime poll the epoll descriptor like a socket
		return errors.Join(err, unix.Close(k.fd))
	}
	k.epoll, k.parked = os.NewFile(uintptr(k.fd), "epoll"), map[int32]*direction{}
	return nil
}

// close makes run return. All links must already have been aborted.
func (k *parking) close() { _ = k.epoll.Close() }

// run resumes directions as their sockets become readable or fail, until close is called.
func (k *parking) run() {
	raw, err := k.epoll.SyscallConn()
	if err != nil {
		return
	}
	events := make([]unix.EpollEvent, 128)
	_ = raw.Read(func(fd uintptr) bool {
		for {
			n, err := unix.EpollWait(int(fd), events, 0)
			if n <= 0 && err != unix.EINTR {
				return false
			}
			for _, e := range events[:max(n, 0)] {
				k.mu.Lock()
				d := k.parked[e.Fd]
				k.mu.Unlock()
				k.resume(d)
			}
		}
	})
}

// park registers an idle direction with epoll and reports whether it succeeded.
func (k *parking) park(d *direction, socket syscall.RawConn) (ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_ = socket.Control(func(fd uintptr) {
		d.fd = int32(fd)
		if ok = k.epoll != nil &&
			unix.EpollCtl(k.fd, unix.EPOLL_CTL_ADD, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN, Fd: d.fd}) == nil; ok {
			k.parked[d.fd] = d
		}
	})
	return ok
}

// resume restarts d's goroutine if d is parked. It must be called before d's socket is closed.
func (k *parking) resume(d *direction) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if d != nil && k.parked[d.fd] == d {
		delete(k.parked, d.fd)
		_ = unix.EpollCtl(k.fd, unix.EPOLL_CTL_DEL, int(d.fd), nil)
		d.start()
	}
}
