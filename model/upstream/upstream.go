// Package upstream parses and formats the addresses of upstream DNS servers.
package upstream

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"consul.internal/internal/redact"
)

// Transport says how queries travel to a server.
type Transport uint8

// The transports. Plain is UDP, with TCP for large answers.
const (
	Plain Transport = iota
	TLS             // RFC 7858
	HTTPS           // RFC 8484
)

// Address is a DNS server. It is comparable.
type Address struct {
	Transport Transport
	Addr      netip.AddrPort
	Name      string // the name to verify in the server's certificate; "" verifies the IP address instead
	Path      string // of the URL, for HTTPS
}

// The default ports of the transports, and the usual path of DNS over HTTPS.
const (
	PlainPort   = 53
	tlsPort     = 853
	httpsPort   = 443
	defaultPath = "/dns-query"
)

// At returns the address of an unencrypted DNS server.
func At(addr netip.AddrPort) Address { return Address{Addr: addr} }

// String returns the address for logs and replies. It omits the query of a URL, which can contain a key.
func (a Address) String() string { return withoutQuery(a.Full()) }

// withoutQuery returns the text of an address without the query of its URL. The name after # is no secret.
func withoutQuery(text string) string {
	withoutName, _, _ := strings.Cut(text, "#")
	return redact.URLIn(withoutName, text)
}

// Full returns the address in the form that Parse reads, with the port.
func (a Address) Full() string {
	text := a.Addr.String()
	switch a.Transport {
	case TLS:
		text = "tls://" + text
	case HTTPS:
		text = "https://" + text + a.Path
	}
	if a.Name != "" {
		text += "#" + a.Name
	}
	return text
}

func (a Address) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

func (a *Address) UnmarshalText(text []byte) (err error) {
	*a, err = Parse(string(text))
	return err
}

// Parse reads "10.0.0.53", "tls://10.0.0.53#resolver.example" or "https://10.0.0.53/dns-query#resolver.example". Each may have a port.
// The host is always an IP address, because the agent may be the only resolver that could look up a name.
func Parse(text string) (a Address, err error) {
	defer func() {
		if err != nil && strings.Contains(text, "@") { // the other errors quote the text, and thus the password
			err = errors.New("the address of a DNS server cannot contain a user or password: remove the part up to the @")
		}
	}()
	scheme, rest, encrypted := strings.Cut(text, "://")
	if !encrypted {
		a.Addr, err = ParseAddr(text, PlainPort)
		return a, err
	}
	text = withoutQuery(text) // from here on, only errors use it
	rest, name, named := strings.Cut(rest, "#")
	host, path, _ := strings.Cut(rest, "/")
	port := uint16(tlsPort)
	switch strings.ToLower(scheme) {
	case "tls":
		a.Transport = TLS
		if path != "" {
			return a, fmt.Errorf("%.100q has a path, which only https:// accepts", text)
		}
	case "https":
		a.Transport, a.Path, port = HTTPS, "/"+cmp.Or(path, defaultPath[1:]), httpsPort
		if _, err := url.ParseRequestURI(a.Path); err != nil || strings.Contains(a.Path, " ") {
			return a, fmt.Errorf("%.100q has an invalid path: use one such as %s", text, defaultPath)
		}
	default:
		return a, fmt.Errorf("%.100q has an unknown scheme: use tls://, https://, or an IP address alone", text)
	}
	if a.Name = strings.ToLower(strings.TrimSuffix(name, ".")); named && !isHostName(a.Name) {
		return a, fmt.Errorf("%.100q has no valid host name after #: give the name in the server's certificate", text)
	}
	if a.Addr, err = ParseAddr(host, port); errors.Is(err, errNoAddress) {
		return a, fmt.Errorf("%.100q has no IP address as its host: give the name after the address, as in %s://10.0.0.53#resolver.example",
			text, strings.ToLower(scheme))
	}
	return a, err
}

func isHostName(name string) bool {
	const longestName, longestLabel = 253, 63
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > longestLabel || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return false
		}
	}
	return len(name) <= longestName
}

var errNoAddress = errors.New("is not an IP address with or without a port, such as 10.0.0.53 or [2001:db8::53]:5353")

// ParseAddr reads the IP address of one DNS server, with or without a port.
func ParseAddr(text string, defaultPort uint16) (netip.AddrPort, error) {
	u, err := netip.ParseAddrPort(text)
	if err != nil {
		a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("%.100q %w", text, errNoAddress)
		}
		u = netip.AddrPortFrom(a, defaultPort)
	}
	u = netip.AddrPortFrom(u.Addr().Unmap(), u.Port())
	return u, Usable(u)
}

// Usable returns an error if u cannot be the address of a DNS server.
func Usable(u netip.AddrPort) error {
	a := u.Addr()
	switch {
	case !u.IsValid() || u.Port() == 0:
		return errors.New("a DNS server must have an IP address and a port above 0")
	case a.IsUnspecified():
		return errors.New("a DNS server cannot be 0.0.0.0 or ::, which mean every address of a machine; use the address of one server")
	case a.IsMulticast(), a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return errors.New("a DNS server cannot be a multicast or broadcast address; use the address of one server")
	}
	return nil
}
