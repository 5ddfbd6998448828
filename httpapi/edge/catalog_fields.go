package edge

import (
	"consul.internal/internal/fields"
	"consul.internal/model/catalog"
)

// The types in this file describe catalog objects in requests for package fields. They add what Consul's replies and its clients
// have beyond our model. A lost setting gets a warning, but a request is refused if a check, an ID or a destination could be lost.

// ServiceFields describes a service in a catalog registration or a transaction.
type ServiceFields struct {
	catalog.Service
	fields.Tenancy
	TaggedAddresses map[string]catalog.ServiceAddress `unknown:"warn"`
	Weights         catalog.Weights                   `unknown:"warn"`
	Locality        catalog.Locality                  `unknown:"warn"`
	Proxy           proxyFields                       `unknown:"warn" keys:"snake"`
	Connect         struct {
		catalog.Connect
		SidecarService fields.Ignored
	} `unknown:"warn"`
	AI, ContentHash, Datacenter fields.Ignored
}

// CheckFields describes a check in a catalog registration or a transaction.
type CheckFields struct {
	catalog.Check
	fields.Tenancy
	Definition catalog.CheckDefinition `unknown:"warn"`
}

// NodeFields describes a node in a transaction.
type NodeFields struct {
	catalog.Node
	fields.Tenancy
	Locality catalog.Locality `unknown:"warn"`
}

type proxyFields struct {
	ProxyObjects // first, so that its fields hide those of catalog.Proxy
	catalog.Proxy
	LocalServicePorts fields.Ignored
}

// ProxyObjects describes the objects in a proxy's settings, which catalog.Proxy stores as they are given.
type ProxyObjects struct {
	Upstreams []struct {
		DestinationType, DestinationName, DestinationPort, Datacenter string
		DestinationPeer, DestinationNamespace, DestinationPartition   string
		LocalBindAddress, LocalBindSocketPath, LocalBindSocketMode    string
		LocalBindPort                                                 int
		Config                                                        catalog.Object
		MeshGateway                                                   struct{ Mode string } `unknown:"warn"`
		CentrallyConfigured                                           fields.Ignored
	} `unknown:"refuse" keys:"snake"`
	MeshGateway struct{ Mode string } `unknown:"warn" keys:"snake"`
	Expose      struct {
		Checks bool
		Paths  []struct {
			Path, Protocol              string
			ListenerPort, LocalPathPort int
			ParsedFromCheck             fields.Ignored
		}
	} `unknown:"warn" keys:"snake"`
	TransparentProxy struct {
		OutboundListenerPort int
		DialedDirectly       bool
	} `unknown:"warn" keys:"snake"`
	AccessLogs struct {
		Enabled, DisableListenerLogs       bool
		Type, Path, JSONFormat, TextFormat string
	} `unknown:"warn" keys:"snake"`
}
