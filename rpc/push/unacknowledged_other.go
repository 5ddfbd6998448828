//go:build !linux || portable

package push

import "net"

// limitUnacknowledged does nothing, so the system's own limit applies.
func limitUnacknowledged(net.Conn) {}
