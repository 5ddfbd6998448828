package definition

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/model/catalog"
)

// Connect configures how a service participates in the mesh.
type Connect struct {
	Native         bool     `hcl:"native" doc:"the service handles mutual TLS itself, without a proxy"`
	SidecarService *Service `hcl:"sidecar_service" doc:"sidecar proxy to register with the service; accepts all service keys except id, kind and connect"`
	Unit           string   `hcl:"unit" doc:"systemd unit or cgroup path of the processes that connect as this service; configuration files only"`
	User           string   `hcl:"user" doc:"Unix user of the processes that connect as this service; configuration files only"`
	_              struct{} `hcl:"peer_meta" later:"mesh" doc:"metadata for peered clusters"`
}

// Sidecar holds the sidecar settings that are known only to the local agent.
type Sidecar struct {
	Unit, User string               `json:"-"`
	Checks     []ExposedPath        `json:",omitempty"`
	Ports      catalog.ServicePorts `json:",omitempty"` // the proxied service's named ports
}

const (
	// SidecarSuffix is appended to a service's ID and name to form its sidecar's ID and name.
	SidecarSuffix = "-sidecar-proxy"
	// Loopback is the default address of local applications and upstream listeners.
	Loopback = "127.0.0.1"
)

// SidecarService returns s's sidecar definition with defaults applied, or nil if s has none.
// The arguments give the default host for the sidecar's TCP check and the sidecar's default port.
func (s *Service) SidecarService(host string, port int) *Service {
	if s.Connect.SidecarService == nil {
		return nil
	}
	id, car := cmp.Or(s.ID, s.Name), *s.Connect.SidecarService
	car.Kind, car.ID, car.Name, car.Connect = KindProxy, id+SidecarSuffix, cmp.Or(car.Name, s.Name+SidecarSuffix), Connect{}
	car.Token, car.Locality, car.Pos = cmp.Or(car.Token, s.Token), cmp.Or(car.Locality, s.Locality), s.Pos
	car.Weights = cmp.Or(car.Weights, s.Weights)
	if car.SocketPath == "" {
		car.Address, car.Port = cmp.Or(car.Address, s.Address), cmp.Or(car.Port, port)
	}
	if len(car.Tags) == 0 {
		car.Tags = s.Tags
	}
	if len(car.Meta) == 0 {
		car.Meta = s.Meta
	}
	p := &car.Proxy
	p.DestinationServiceName, p.DestinationServiceID = cmp.Or(p.DestinationServiceName, s.Name), cmp.Or(p.DestinationServiceID, id)
	if p.LocalServiceAddress == "" && p.LocalServicePort == 0 {
		p.LocalServiceSocketPath = cmp.Or(p.LocalServiceSocketPath, s.SocketPath)
	}
	if p.LocalServiceSocketPath == "" {
		p.LocalServiceAddress, p.LocalServicePort = cmp.Or(p.LocalServiceAddress, Loopback), cmp.Or(p.LocalServicePort, s.Port)
	}
	if car.Checks = slices.Clone(car.Checks); len(car.Checks) == 0 {
		if host, port = ProxyAddress(cmp.Or(car.Address, host), car.Port, p); host == "" || isUnspecified(host) {
			host = cmp.Or(car.Address, Loopback)
		}
		car.Checks = []Check{
			{Name: "Connect Sidecar Listening", TCP: net.JoinHostPort(host, strconv.Itoa(port)), Interval: 10 * time.Second},
			{Name: "Connect Sidecar Aliasing " + id, AliasService: id},
		}
	}
	return &car
}

// ProxyAddress returns the listen address of a proxy, given its registered address and port.
func ProxyAddress(host string, port int, p *catalog.Proxy) (string, int) {
	config := catalog.Object(p.Config)
	return cmp.Or(config.Text("bind_address"), host), cmp.Or(config.Int("bind_port"), port)
}

// ExposedPath is an application's HTTP path that its proxy serves without TLS.
type ExposedPath struct {
	Path         string
	ListenerPort int
	Target       string // host:port of the application
	HTTP2        bool
	Check        bool // the path belongs to a health check
}

// ExposedPaths returns the paths in a proxy's expose block.
func ExposedPaths(p *catalog.Proxy) (all []ExposedPath) {
	for _, o := range p.Expose.List("Paths") {
		target := net.JoinHostPort(cmp.Or(p.LocalServiceAddress, Loopback),
			strconv.Itoa(cmp.Or(o.Int("LocalPathPort"), p.LocalServicePort)))
		all = append(all, ExposedPath{
			Path: o.Text("Path"), ListenerPort: o.Int("ListenerPort"),
			Target: target, HTTP2: strings.EqualFold(o.Text("Protocol"), "http2"),
		})
	}
	return all
}

// ExposedCheck returns the path to expose for d, with ListenerPort unset. It reports false
// unless d is a plaintext HTTP or gRPC check.
func ExposedCheck(d *Check) (ExposedPath, bool) {
	if u, err := url.Parse(d.HTTP); err == nil && u.Scheme == "http" {
		return ExposedPath{Path: cmp.Or(u.Path, "/"), Target: u.Host, Check: true}, true
	}
	target, _, _ := strings.Cut(d.GRPC, "/")
	return ExposedPath{Path: "/grpc.health.v1.Health/Check", Target: target, HTTP2: true, Check: true}, d.GRPC != "" && !d.GRPCUseTLS
}
