//go:build !portable

package caller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"consul.internal/internal/sleep"
)

// acceptPoll is how often Acceptor asks the kernel while a connection waits in the listener's queue.
const acceptPoll = 2 * time.Millisecond

// Acceptor returns the user who has accepted c, a TCP connection that this process has dialed to its own machine. It waits for that until
// ctx is done, because a socket in the listener's queue has no owner. The owner of the listener would prove nothing: another listener can
// take the port between the check and the dial.
func Acceptor(ctx context.Context, c net.Conn) (uid uint32, err error) {
	var k Kernel
	defer k.Close() // only a netlink socket was opened
	for {
		uid, _, err = k.lookUp(addrPort(c.RemoteAddr()), addrPort(c.LocalAddr()))
		switch {
		case !established(c): // checked after the lookup, because another connection may reuse the ports after a reset
			return 0, errors.New("the program has closed the connection")
		case err != errVanished:
			return uid, err
		case !sleep.For(ctx, acceptPoll):
			return 0, fmt.Errorf("no program of this machine has accepted the connection: %w", ctx.Err())
		}
	}
}

// established reports whether neither end has closed c.
func established(c net.Conn) bool {
	var info *unix.TCPInfo
	err := control(c, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return err == nil && info.State == unix.BPF_TCP_ESTABLISHED
}
