//go:build !linux || portable

package loopback

import (
	"errors"
	"io"
)

// ReserveIPv6 returns errors.ErrUnsupported. Only Linux is known to refuse connections to a port that is bound without a listener;
// elsewhere the clients of localhost could hang.
func ReserveIPv6(uint16) (io.Closer, error) { return nil, errors.ErrUnsupported }
