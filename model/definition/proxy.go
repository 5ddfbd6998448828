package definition

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Upstream destination types.
const (
	UpstreamService = "service"
	UpstreamQuery   = "prepared_query"
)

// maxPortName limits the length of an upstream's port name, which must fit into a TLS ALPN name.
const maxPortName = 200

// Upstream is a destination that a proxy makes available on a local address.
type Upstream struct {
	Type, Name, Datacenter, Peer string
	Port                         string // the name of the destination's port; "" means its default port
	Network, Address             string // where the proxy listens
	Mode                         string // Unix socket permissions, in octal
	port                         int
}

// Upstreams returns p's upstreams in the order they were defined.
func Upstreams(p *catalog.Proxy) (all []Upstream) {
	for _, o := range catalog.Objects(p.Upstreams) {
		u := Upstream{
			Type: cmp.Or(o.Text("DestinationType"), UpstreamService), Name: o.Text("DestinationName"),
			Datacenter: o.Text("Datacenter"), Peer: o.Text("DestinationPeer"), Port: o.Text("DestinationPort"),
			Network: "unix", Address: o.Text("LocalBindSocketPath"), Mode: o.Text("LocalBindSocketMode"), port: o.Int("LocalBindPort"),
		}
		if u.Address == "" {
			u.Network, u.Address = "tcp", net.JoinHostPort(cmp.Or(o.Text("LocalBindAddress"), Loopback), strconv.Itoa(u.port))
		}
		all = append(all, u)
	}
	return all
}

// completeProxy fills in defaults and converts field types in p's upstreams and exposed paths,
// so that they match what Consul's catalog returns.
func completeProxy(p *catalog.Proxy) {
	numbers := func(o catalog.Object, keys ...string) {
		for _, key := range keys {
			if _, text := o[key].(string); text {
				o[key] = int64(o.Int(key))
			}
		}
	}
	for _, o := range catalog.Objects(p.Upstreams) {
		o["DestinationType"], o["Datacenter"] = cmp.Or(o.Text("DestinationType"), UpstreamService), o.Text("Datacenter")
		mode, gateway := o.Child("MeshGateway").Text("Mode"), map[string]any{}
		if o["DestinationType"] == UpstreamService {
			mode = cmp.Or(mode, p.MeshGateway.Text("Mode"))
		}
		o["MeshGateway"] = gateway
		if mode != "" {
			gateway["Mode"] = mode
		}
		if config := o.Child("Config"); config != nil {
			o["Config"] = map[string]any(config)
		}
		numbers(o, "LocalBindPort")
	}
	var paths []any
	for _, o := range p.Expose.List("Paths") { // a single HCL block does not decode as a list
		numbers(o, "ListenerPort", "LocalPathPort")
		paths = append(paths, map[string]any(o))
		p.Expose["Paths"] = paths
	}
}

// ValidateMesh returns the first error in the proxy and connect blocks. It is separate from
// Validate because registrations saved by earlier releases may contain such errors.
func (s *Service) ValidateMesh() error {
	var wrong mistakes
	c := &s.Connect
	wrong.add(c.SidecarService == nil && c.Unit+c.User != "", "connect.unit and connect.user need connect.sidecar_service")
	if car := c.SidecarService; car != nil {
		wrong.add(car.ID != "", "A SidecarService cannot specify an ID as this is managed by the agent")
		wrong.add(car.Kind != "" && car.Kind != KindProxy, "A SidecarService cannot specify a Kind")
		wrong.add(car.Connect != Connect{},
			"A SidecarService cannot have a connect block: it is not native, and has no nested SidecarService")
	}
	if s.Kind == KindProxy {
		wrong.add(s.Proxy.DestinationServiceName == catalog.AllServices,
			"Proxy.DestinationServiceName must not be a wildcard for Connect proxy services")
		wrong.add(!catalog.Printable(s.Proxy.DestinationServiceName), "Proxy.DestinationServiceName contains a control character")
		wrong.add(s.Port == 0 && s.SocketPath == "", "Port or SocketPath must be set for a Connect proxy")
		wrong.add(c.Native, "A Proxy cannot also be Connect Native, only typical services")
		wrong.upstreams(Upstreams(&s.Proxy))
		wrong.paths(s.Proxy.Expose.List("Paths"))
	}
	if len(wrong) > 0 {
		return fault.Newf(fault.Invalid, "Validation failed: %s", wrong[0])
	}
	return nil
}

type mistakes []string

func (m *mistakes) add(is bool, format string, args ...any) {
	if is {
		*m = append(*m, fmt.Sprintf(format, args...))
	}
}

func (m *mistakes) upstreams(all []Upstream) {
	seen := map[Upstream]bool{}
	for _, u := range all {
		to, at := Upstream{Type: u.Type, Name: u.Name, Datacenter: u.Datacenter, Peer: u.Peer, Port: catalog.Fold(u.Port)}, Upstream{Address: u.Address}
		_, badMode := strconv.ParseUint(cmp.Or(u.Mode, "0"), 8, 9)
		m.add(u.Type != UpstreamService && u.Type != UpstreamQuery, "unknown upstream destination type: %q", u.Type)
		m.add(u.Name == "", "upstream destination name cannot be empty")
		m.add(u.Name == catalog.AllServices, "upstream destination name cannot be a wildcard")
		m.add(!catalog.Printable(u.Name), "upstream %q: the name contains a control character", u.Name)
		m.add(len(u.Port) > maxPortName, "upstream %q: destination_port has more than %d bytes", u.Name, maxPortName)
		m.add(u.Peer != "" && u.Datacenter != "", "upstream %q cannot specify both destination peer and datacenter", u.Name)
		m.add(u.Network == "tcp" && (u.port < 1 || u.port > 65535),
			"upstream %q needs a local_bind_port from 1 to 65535, or a local_bind_socket_path", u.Name)
		m.add(u.Network == "unix" && u.port != 0, "upstream %q can have only one of local_bind_port and local_bind_socket_path", u.Name)
		m.add(badMode != nil, "upstream %q: local_bind_socket_mode %q is not an octal mode such as \"0660\"", u.Name, u.Mode)
		m.add(seen[to], "upstreams cannot contain duplicates of %q", u.Name)
		m.add(seen[at], "upstreams cannot contain duplicates by local bind address and port or unix path; %q is specified twice", u.Address)
		seen[to], seen[at] = true, true
	}
}

func (m *mistakes) paths(all []catalog.Object) {
	seen := map[int]bool{}
	for _, o := range all {
		path, port, protocol := o.Text("Path"), o.Int("ListenerPort"), o.Text("Protocol")
		m.add(path == "", "expose.paths: empty path exposed")
		m.add(port < 1 || port > 65535, "expose.paths: invalid listener port: %d", port)
		m.add(seen[port], "expose.paths: duplicate listener ports exposed")
		m.add(!slices.Contains([]string{"", "http", "http2"}, strings.ToLower(protocol)),
			"protocol %q not supported for path %q, must be in: [http http2]", protocol, path)
		seen[port] = true
	}
}
