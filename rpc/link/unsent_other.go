//go:build (!linux && !darwin) || portable

package link

import "net"

// limitUnsent does nothing, because this system cannot limit the unsent data of a connection.
func limitUnsent(net.Conn) {}
