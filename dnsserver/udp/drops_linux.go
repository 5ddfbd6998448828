//go:build !portable

package udp

import (
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// drops follows the kernel's count of the datagrams that a socket has dropped. That count has 32 bits, and an inherited socket
// brings along the count of earlier processes.
type drops struct {
	mu     sync.Mutex
	kernel uint32 // the kernel's count at the last look
	total  uint64
}

// kernelDrops returns the kernel's count. Unlike SO_RXQ_OVFL, SO_MEMINFO needs no later datagram to report it.
func kernelDrops(fd uintptr) (n uint32, ok bool) {
	var info [unix.SK_MEMINFO_VARS]uint32
	size := uint32(unsafe.Sizeof(info))
	_, _, errno := syscall.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return info[unix.SK_MEMINFO_DROPS], errno == 0
}

// Drops returns how many datagrams the kernel has dropped since NewSocket, usually because the receive buffer was full. The count
// of a closed socket stays as it was at the last call.
func (s *Socket) Drops() uint64 {
	d := &s.drops
	d.mu.Lock()
	defer d.mu.Unlock()
	s.control(func(fd uintptr) {
		if n, ok := kernelDrops(fd); ok {
			d.total += uint64(n - d.kernel)
			d.kernel = n
		}
	})
	return d.total
}

// control calls f with the socket's descriptor, unless the socket is closed or adapted.
func (s *Socket) control(f func(fd uintptr)) {
	switch {
	case s.raw != nil:
		_ = s.raw.Control(f) // fails only if the socket is closed
	case !s.isAdapted():
		s.fdMu.RLock()
		defer s.fdMu.RUnlock()
		if !s.closed.Load() {
			f(uintptr(s.fd))
		}
	}
}
