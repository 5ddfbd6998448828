package gossip

import (
	"crypto/sha256"
	"errors"
	"net"
	"net/netip"
	"regexp"
	"strconv"
)

// Tags of a server in the WAN pool that has a placeholder address.
const (
	// TagVia lists the datacenters to which the server has links, separated by commas.
	TagVia = "via"
	// TagReach is the "host:port" at which other datacenters reach the server's RPC port.
	TagReach = "reach"
	// MaxReach is the maximum length of TagReach, so that a member's tags fit into 512 bytes.
	MaxReach = 100
)

// Placeholders returns the range of placeholder addresses, 100::/64. RFC 6666 reserves the range for discarded traffic, so a server
// without support for placeholders never sends packets to an unrelated host.
func Placeholders() netip.Prefix { return netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 1}), 64) }

// Placeholder returns a synthetic WAN pool address for a server that has no reachable IP address and gossip port. The address is
// unique even if sites use the same private ranges, and does not change with the server's public address.
func Placeholder(datacenter, nodeID string) netip.Addr {
	sum, a := sha256.Sum256([]byte(datacenter+"/"+nodeID)), Placeholders().Addr().As16()
	copy(a[8:], sum[:])
	return netip.AddrFrom16(a)
}

// IsPlaceholder reports whether a is a placeholder address.
func IsPlaceholder(a netip.Addr) bool { return Placeholders().Contains(a) }

// validHost matches host names. It requires a letter in the last label, so that a mistyped IP address does not match.
var validHost = regexp.MustCompile(`^([\w-]{1,63}\.)*[\w-]*[a-zA-Z][\w-]*\.?$`)

// CheckHostPort returns an error unless text is an IP address or a host name, with a port.
func CheckHostPort(text string) error {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return errors.New("it is not of the form HOST or HOST:PORT")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return errors.New("its port is not between 1 and 65535")
	}
	a, err := netip.ParseAddr(host)
	badAddress := err == nil && (a.IsUnspecified() || a.Zone() != "")
	badName := err != nil && !validHost.MatchString(host)
	if badAddress || badName {
		return errors.New("it names no machine")
	}
	return nil
}
