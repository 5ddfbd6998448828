//go:build !portable

package proxy

import (
	"io"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The sockets are non-blocking, so these calls can use RawSyscall and bypass the scheduler, which
// would otherwise wake sysmon for each call and hand off the P during a large write.

func readNow(fd uintptr, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
	switch {
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, io.EOF
	}
	return int(n), nil
}

func writeNow(fd uintptr, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// unansweredFor returns the time since c's peer last sent anything, or 0 if no acknowledgment is outstanding. It also returns 0 for
// a peer with a full receive buffer that still answers the kernel's increasingly rare window probes.
func unansweredFor(c stream) (silence time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || info.State == unix.BPF_TCP_CLOSE { // a closed socket may still hold data to read
			return
		}
		heard := min(info.Last_ack_recv, info.Last_data_recv)
		if (info.Unacked > 0 && info.Last_data_sent < heard) || (info.Notsent_bytes > 0 && info.Probes > 1) {
			silence = time.Duration(heard) * time.Millisecond
		}
	})
	return silence
}
