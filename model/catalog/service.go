package catalog

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
)

// ServiceConsul is the service name under which every server is registered.
const ServiceConsul = "consul"

// Service is an instance of a service on a node.
type Service struct {
	Kind              string                    `json:"Kind,omitempty"`
	ID                string                    `json:"ID"`
	Name              string                    `json:"Service"`
	Tags              []string                  `json:"Tags"`
	Address           string                    `json:"Address"`
	TaggedAddresses   map[string]ServiceAddress `json:"TaggedAddresses,omitempty"`
	Meta              map[string]string         `json:"Meta"`
	Port              int                       `json:"Port"` // equals the default port in Ports, if Ports is set
	Ports             ServicePorts              `json:"Ports,omitempty" level:"2"`
	SocketPath        string                    `json:"SocketPath,omitempty"`
	Weights           Weights                   `json:"Weights"`
	EnableTagOverride bool                      `json:"EnableTagOverride"`
	Proxy             Proxy                     `json:"Proxy"`
	Connect           Connect                   `json:"Connect"`
	Locality          *Locality                 `json:"Locality,omitempty" level:"2"`
	CreateIndex       uint64                    `json:"CreateIndex"`
	ModifyIndex       uint64                    `json:"ModifyIndex"`
}

// ServiceAddress is a tagged address of a service, such as "wan".
type ServiceAddress struct {
	Address string `json:"Address" hcl:"address" doc:"address"`
	Port    int    `json:"Port" hcl:"port" doc:"port"`
}

// Locality is the region and zone of a service or node.
type Locality struct {
	Region string `json:"Region,omitempty" level:"2" hcl:"region" doc:"region"`
	Zone   string `json:"Zone,omitempty" level:"2" hcl:"zone" doc:"zone"`
}

func (l *Locality) same(o *Locality) bool { return l == o || (l != nil && o != nil && *l == *o) }

// Weights specifies an instance's SRV weight for each health status.
type Weights struct {
	Passing int `json:"Passing"`
	Warning int `json:"Warning"`
}

// DefaultWeights is used when a registration specifies no weights.
var DefaultWeights = Weights{Passing: 1, Warning: 1}

// Proxy holds the proxy-specific settings of a sidecar's registration.
type Proxy struct {
	DestinationServiceName string         `json:"DestinationServiceName,omitempty" hcl:"destination_service_name,destination_service" doc:"name of the proxied service"`
	DestinationServiceID   string         `json:"DestinationServiceID,omitempty" hcl:"destination_service_id" doc:"ID of the proxied service instance"`
	LocalServiceAddress    string         `json:"LocalServiceAddress,omitempty" hcl:"local_service_address" doc:"address at which the proxy reaches the local service"`
	LocalServicePort       int            `json:"LocalServicePort,omitempty" hcl:"local_service_port" doc:"port on which the proxy reaches the local service"`
	LocalServiceSocketPath string         `json:"LocalServiceSocketPath,omitempty" level:"2" hcl:"local_service_socket_path" doc:"Unix socket on which the proxy reaches the local service"`
	Mode                   string         `json:"Mode" hcl:"mode" later:"mesh" doc:"direct or transparent"`
	Config                 map[string]any `json:"Config,omitempty" hcl:"config" doc:"settings specific to the proxy implementation"`
	Upstreams              []any          `json:"Upstreams,omitempty" hcl:"upstreams" doc:"services that the proxy connects to"`
	MeshGateway            Object         `json:"MeshGateway" hcl:"mesh_gateway" later:"mesh" doc:"mesh gateway settings"`
	Expose                 Object         `json:"Expose" hcl:"expose" doc:"paths reachable without the mesh"`
	MutualTLSMode          string         `json:"MutualTLSMode,omitempty" hcl:"mutual_tls_mode" later:"mesh" doc:"strict or permissive"`
	TransparentProxy       Object         `json:"TransparentProxy,omitempty" hcl:"transparent_proxy" later:"mesh" doc:"settings for transparent mode"`
	AccessLogs             Object         `json:"AccessLogs,omitempty" hcl:"access_logs" later:"mesh" doc:"proxy access logs"`
	EnvoyExtensions        []any          `json:"EnvoyExtensions,omitempty" hcl:"envoy_extensions" later:"mesh" doc:"Envoy extensions"`
}

// Object is a JSON object that is stored as given. A nil Object is encoded as {}.
type Object map[string]any

func (o Object) MarshalJSON() ([]byte, error) {
	if o == nil {
		return []byte("{}"), nil
	}
	return json.Marshal(map[string]any(o))
}

// Connect holds a registration's service mesh settings.
type Connect struct {
	Native bool `json:"Native,omitempty"`
}

// SameContent reports whether two services are equal except for their indexes.
func (s *Service) SameContent(o *Service) bool {
	return s.Kind == o.Kind && s.ID == o.ID && s.Name == o.Name && s.Address == o.Address && s.Port == o.Port &&
		s.SocketPath == o.SocketPath && s.Weights == o.Weights && s.EnableTagOverride == o.EnableTagOverride &&
		s.Connect == o.Connect && s.Locality.same(o.Locality) && slices.Equal(s.Ports, o.Ports) &&
		slices.Equal(s.Tags, o.Tags) && sameMap(s.Meta, o.Meta) &&
		sameMap(s.TaggedAddresses, o.TaggedAddresses) && s.Proxy.same(&o.Proxy)
}

func (p *Proxy) same(o *Proxy) bool {
	if p.isZero() && o.isZero() {
		return true
	}
	return reflect.DeepEqual(p, o)
}

func (p *Proxy) isZero() bool {
	return p.DestinationServiceName == "" && p.DestinationServiceID == "" && p.LocalServiceAddress == "" &&
		p.LocalServicePort == 0 && p.LocalServiceSocketPath == "" && p.Mode == "" && len(p.Config) == 0 && len(p.Upstreams) == 0 &&
		len(p.MeshGateway) == 0 && len(p.Expose) == 0 &&
		p.MutualTLSMode == "" && len(p.TransparentProxy) == 0 && len(p.AccessLogs) == 0 && len(p.EnvoyExtensions) == 0
}

// sameMap reports whether two maps are equal. A nil map equals an empty one.
func sameMap[K, V comparable](a, b map[K]V) bool { return maps.Equal(a, b) }
