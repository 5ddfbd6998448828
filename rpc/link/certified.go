package link

import "net"

// CertifiedDatacenter returns the datacenter that the certificate at the other end of a link names, in the peer's spelling.
// It returns "" unless c is a stream of a link or wraps one.
func CertifiedDatacenter(c net.Conn) string {
	switch c := c.(type) {
	case *stream:
		return c.link.Peer.Datacenter
	case interface{ Unwrap() net.Conn }:
		return CertifiedDatacenter(c.Unwrap())
	}
	return ""
}
