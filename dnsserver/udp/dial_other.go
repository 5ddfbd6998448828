//go:build !linux

package udp

import "net"

// Dialer is a net.Dialer. Only on Linux does it use sockets again.
type Dialer struct{ net.Dialer }

// Close does nothing.
func (*Dialer) Close() error { return nil }
