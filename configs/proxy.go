package configs

import (
	"net"
	"path/filepath"
	"strconv"
	"time"

	"consul.internal/agent"
	"consul.internal/mesh/proxy"
	"consul.internal/model/definition"
)

// maxSocketPath is the maximum length of connect.proxy_socket. It is below the kernel's limit of 107 bytes, because the socket is
// first created under a temporary path that may be longer.
const maxSocketPath = 90

// builtinProxy resolves the sidecar and built-in proxy settings. s.Agent must already be resolved.
func (r *resolver) builtinProxy(s *Settings) {
	f := r.f
	s.Agent.SidecarPorts = agent.PortRange{Min: value(f.Ports.SidecarMinPort), Max: value(f.Ports.SidecarMaxPort)}
	s.Agent.ExposePorts = agent.PortRange{Min: value(f.Ports.ExposeMinPort), Max: value(f.Ports.ExposeMaxPort)}
	s.Agent.NomadSidecars = value(f.Connect.NomadSidecars)
	if s.Agent.NomadSidecars && !s.Connect.Enabled {
		r.errorf("connect.nomad_sidecars", "connect.nomad_sidecars needs connect.enabled = true")
	}
	key := "connect.builtin_proxy"
	if socket := value(f.Connect.ProxySocket); socket != "" {
		if value(f.Connect.BuiltinProxy) {
			r.warnf(key, "connect.builtin_proxy has no effect with connect.proxy_socket: the unit consul-proxy runs the sidecars")
		}
		key, s.Connect.ProxySocket, s.Agent.ProxyStart = "connect.proxy_socket", socket, time.Second
		if !filepath.IsAbs(socket) || len(socket) > maxSocketPath {
			r.errorf(key, "%s must be an absolute path of at most %d bytes, such as /run/consul/proxy.sock", key, maxSocketPath)
		}
	} else if !value(f.Connect.BuiltinProxy) {
		for _, svc := range s.Definitions.Services {
			if svc.Connect.Unit+svc.Connect.User != "" {
				r.warnf("connect.builtin_proxy",
					"service %q: connect.unit and connect.user have no effect without connect.builtin_proxy or connect.proxy_socket, "+
						"unless \"consul connect proxy\" runs its sidecar", svc.Name)
			}
		}
		if value(f.Connect.PostQuantum) {
			r.warnf("connect.post_quantum", "connect.post_quantum has no effect without connect.builtin_proxy = true")
		}
		return
	}
	if !s.Connect.Enabled {
		r.errorf(key, "%s needs connect.enabled = true", key)
	}
	s.Agent.ProxyBind = s.Addresses.Bind.String()
	s.Connect.Proxy = &proxy.Config{Datacenter: s.Node.Datacenter, Bind: s.Agent.ProxyBind, TranslateWAN: s.Node.TranslateWANAddrs}
	s.Connect.Proxy.PostQuantum = value(f.Connect.PostQuantum)
	switch port := value(f.Connect.RedirectPort); {
	case port > 65535 || port == 0:
		r.errorf("connect.redirect_port", "connect.redirect_port cannot be %d: use 1 to 65535, or -1 for none", port)
	case port > 0:
		s.Connect.Proxy.Redirect = net.JoinHostPort(definition.Loopback, strconv.Itoa(port))
	}
}
