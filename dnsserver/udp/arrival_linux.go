//go:build !portable

package udp

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Asking the kernel for a stamp costs a system call, so only some batches are stamped.
const (
	// shortWait is the wait that need not be measured exactly, and the shortest time between two stamped batches.
	shortWait = time.Millisecond
	// stampEvery is the time between two stamped batches while the reader keeps up.
	stampEvery = 20 * time.Millisecond
)

// arrivals estimates when the datagrams of a batch reached the socket.
//
// SIOCGSTAMPNS returns the kernel's stamp of the datagram that was read last. A stamped batch therefore reads its first datagram
// alone. If that one has waited, the batch reads the others and asks again, and the times in between are interpolated. Unstamped
// batches are taken to have waited as long as the last stamped one. A stall of the reader is never missed, because a batch is
// stamped unless the socket was empty, or another batch was stamped, within shortWait.
//
// SO_TIMESTAMPNS would be exact, but it stays set on a socket that the next process inherits. Its control message would displace
// the local address in releases up to 0.7.0, which would then reply from a wrong address after a downgrade.
//
// All times count from base on the monotonic clock.
type arrivals struct {
	base        time.Time
	first, last time.Duration // arrival of the batch's first and last datagram
	stamped     time.Duration // when the last stamped batch was read
	wait        time.Duration // how long the last datagram of that batch had waited
	// empty is when the socket was last seen empty, or when its reader began. No arrival is put before it. That limits the effect
	// of a step of the wall clock, which the stamps follow, and leaves out the wait during a restart.
	empty time.Duration
}

func newArrivals() arrivals { return arrivals{base: time.Now(), stamped: -stampEvery} }

// wantsStamp reports whether the batch that is read now is to be stamped.
func (a *arrivals) wantsStamp(now time.Duration) bool {
	return now-a.stamped >= stampEvery || (now-a.stamped >= shortWait && now-a.empty >= shortWait)
}

// stamp returns the arrival of the datagram that was read last, or the present time if the kernel does not tell.
func (a *arrivals) stamp(fd uintptr) time.Duration {
	at, ok := lastStamp(fd)
	now := time.Now()
	elapsed := now.Sub(a.base)
	if !ok {
		return elapsed
	}
	seconds := int32(now.Unix() - int64(at.Sec)) // the stamp's seconds wrap in 2038 on 32-bit systems
	waited := time.Duration(seconds)*time.Second + time.Duration(int64(now.Nanosecond())-int64(at.Nsec))
	return max(elapsed-max(waited, 0), a.empty)
}

// lastStamp returns the kernel's stamp of the datagram that was read last. The first call turns the stamps on.
func lastStamp(fd uintptr) (at unix.Timespec, ok bool) {
	_, _, errno := syscall.RawSyscall(unix.SYS_IOCTL, fd, unix.SIOCGSTAMPNS, uintptr(unsafe.Pointer(&at)))
	return at, errno == 0
}

// Arrival returns an estimate of when the i'th datagram reached the socket. The time is not before the call of NewBatch.
func (b *Batch) Arrival(i int) time.Time {
	a := &b.arrivals
	if i == 0 {
		return a.base.Add(a.first)
	}
	return a.base.Add(a.first + (a.last-a.first)*time.Duration(i)/time.Duration(b.n-1))
}
