//go:build !portable

package proxy

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestIdleConnections(t *testing.T) {
	f := newFixture(t, Config{Sweep: 5 * time.Millisecond})
	f.db(echo)
	parked := func(n int) {
		t.Helper()
		f.until("parked directions", func() bool { f.parking.mu.Lock(); defer f.parking.mu.Unlock(); return len(f.parking.parked) == n })
	}
	used, _ := f.connected(), f.connected()
	parked(8)
	for _, l := range f.allLinks() {
		f.until("keepalive against half-open connections", func() (on bool) {
			_ = must(l.wire.SyscallConn()).Control(func(fd uintptr) { on = must(unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)) == 1 })
			return on
		})
	}
	must(0, transfer(used, 1<<20))
	f.linksLeft(2)
	parked(4)
	f.write(denyWeb)
	f.linksLeft(0)
	parked(0)
}
