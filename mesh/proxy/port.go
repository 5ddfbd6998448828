package proxy

import (
	"cmp"
	"crypto/tls"
	"strings"

	"consul.internal/model/definition"
	"consul.internal/steer"
)

// portProtocol is the ALPN prefix for requesting a named port; the port's name is appended. The connection otherwise works as
// described at protocol.
const portProtocol = protocol + ";port="

// errNoPorts returns the error for a peer that does not support named ports. The error aborts the handshake before the caller's
// certificate is sent, so the peer never dials its default port.
func errNoPorts(port string) error {
	return refuse(reasonNoInstance, "the sidecar cannot select the port %q: upgrade it", port)
}

// protocol returns the ALPN name for the route's sidecars.
func (r *route) protocol() string {
	if r.port == "" {
		return protocol
	}
	return portProtocol + r.port
}

// instanceOf is like Proxy.instanceOf, but for a Connect-native instance it uses the route's named port. The port is 0 if the
// instance has no port with that name.
func (r *route) instanceOf(p *Proxy, s steer.Share) instance {
	i := p.instanceOf(s.Target, s.Instance)
	if named := s.Instance.Service.Ports.Named(r.port); r.port != "" && i.native && !named.Default {
		i.port = named.Port
	}
	return i
}

// forPort returns a copy of config that accepts the client's ALPN request for a named port, or nil if the client made no such
// request. Every port name is accepted here, so that unverified callers cannot learn which ports exist.
func forPort(config *tls.Config, hello *tls.ClientHelloInfo) *tls.Config {
	for _, offered := range hello.SupportedProtos {
		if strings.HasPrefix(offered, portProtocol) {
			config = config.Clone()
			config.NextProtos = []string{offered}
			return config
		}
	}
	return nil
}

// localAt returns the local application's address for a negotiated protocol.
func (s *sidecar) localAt(negotiated string) (address, error) {
	name, asked := strings.CutPrefix(negotiated, portProtocol)
	switch named := s.Ports.Named(name); {
	case !asked, named.Default:
		return s.local, nil
	case named.Port != 0:
		return hostPort(cmp.Or(s.service.Proxy.LocalServiceAddress, definition.Loopback), named.Port), nil
	}
	return address{}, refuse(reasonProgram, "the service has no port named %.64q; check its ports, and the caller's destination_port", name)
}
