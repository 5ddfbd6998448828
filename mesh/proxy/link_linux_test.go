//go:build !portable

package proxy

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestDialOfAFullQueue checks that the timeout ends a dial that the program does not take.
func TestDialOfAFullQueue(t *testing.T) {
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer l.Close()
	must(0, must(l.SyscallConn()).Control(func(fd uintptr) { must(0, unix.Listen(int(fd), 1)) }))
	for range 10 {
		c, err := dialWithin(t.Context(), address{"tcp", l.Addr().String()}, 50*time.Millisecond)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		defer must(c, err).Close()
	}
	t.Error("no dial has timed out")
}
