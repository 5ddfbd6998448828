//go:build !linux || portable

package udp

import "net"

// Dialer is a plain net.Dialer on this platform. Sockets are reused only on Linux.
type Dialer struct{ net.Dialer }

func (*Dialer) Close() error { return nil }
