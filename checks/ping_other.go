//go:build !linux || portable

package checks

import (
	"errors"
	"net"
)

func keepICMPErrors(*net.UDPConn) error {
	return errors.New("this system neither lets the agent send ICMP pings nor reports which host refuses a UDP ping: use a checker on Linux")
}

func refusedByPeer(*net.UDPConn) bool { return false }
