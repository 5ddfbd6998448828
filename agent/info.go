package agent

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"
	"github.com/mitchellh/hashstructure/v2"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// ServiceInfo describes a service in /v1/agent/service and /v1/agent/services responses.
type ServiceInfo struct {
	Kind              string                            `json:"Kind,omitempty"`
	ID                string                            `json:"ID"`
	Service           string                            `json:"Service"`
	Tags              []string                          `json:"Tags"`
	Meta              map[string]string                 `json:"Meta"`
	Port              int                               `json:"Port"`
	Ports             catalog.ServicePorts              `json:"Ports,omitempty"`
	Address           string                            `json:"Address"`
	SocketPath        string                            `json:"SocketPath,omitempty"`
	TaggedAddresses   map[string]catalog.ServiceAddress `json:"TaggedAddresses,omitempty"`
	Weights           catalog.Weights                   `json:"Weights"`
	EnableTagOverride bool                              `json:"EnableTagOverride"`
	ContentHash       string                            `json:"ContentHash,omitempty"` // set only in single-service responses
	Proxy             *ProxyInfo                        `json:"Proxy,omitempty"`
	Connect           *catalog.Connect                  `json:"Connect,omitempty"`
	Locality          *catalog.Locality                 `json:"Locality,omitempty"`
	Datacenter        string                            `json:"Datacenter"`
	Caller            *CallerInfo                       `json:"Caller,omitempty"` // set only in single-service responses for a sidecar
	// DestinationPorts are the named ports of a proxy's service. They are set only in single-service responses.
	DestinationPorts catalog.ServicePorts `json:"DestinationPorts,omitempty"`
	// RunByNomad reports that Nomad runs this sidecar, so "consul connect envoy -bootstrap" may serve it. The field is set only in
	// single-service responses.
	RunByNomad bool `json:"RunByNomad,omitempty"`
}

// CallerInfo passes the connect.unit and connect.user settings of a sidecar's service to the
// "consul connect proxy" command.
type CallerInfo struct{ Unit, User string }

// ProxyInfo is like catalog.Proxy, but its JSON encoding omits an empty Mode.
type ProxyInfo struct {
	DestinationServiceName string         `json:"DestinationServiceName,omitempty"`
	DestinationServiceID   string         `json:"DestinationServiceID,omitempty"`
	LocalServiceAddress    string         `json:"LocalServiceAddress,omitempty"`
	LocalServicePort       int            `json:"LocalServicePort,omitempty"`
	LocalServiceSocketPath string         `json:"LocalServiceSocketPath,omitempty"`
	Mode                   string         `json:"Mode,omitempty"`
	Config                 map[string]any `json:"Config,omitempty"`
	Upstreams              []any          `json:"Upstreams,omitempty"`
	MeshGateway            catalog.Object `json:"MeshGateway"`
	Expose                 catalog.Object `json:"Expose"`
	MutualTLSMode          string         `json:"MutualTLSMode,omitempty"`
	TransparentProxy       catalog.Object `json:"TransparentProxy,omitempty"`
	AccessLogs             catalog.Object `json:"AccessLogs,omitempty"`
	EnvoyExtensions        []any          `json:"EnvoyExtensions,omitempty"`
}

// HealthInfo describes a service's health in /v1/agent/health/service responses.
type HealthInfo struct {
	AggregatedStatus catalog.Status // passing, warning, critical or maintenance
	Service          *ServiceInfo
	Checks           []HealthCheckInfo
}

// HealthCheckInfo describes a check in a HealthInfo. Other endpoints encode checks with a
// different set of fields.
type HealthCheckInfo struct {
	Node        string
	CheckID     string
	Name        string
	Status      catalog.Status
	Notes       string
	Output      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
	Type        string
	ExposedPort int
	Definition  HealthCheckDefinition
	CreateIndex uint64
	ModifyIndex uint64
}

// HealthCheckDefinition is the definition in a HealthCheckInfo. It is always empty, because
// agents do not expose check definitions.
type HealthCheckDefinition struct {
	HTTP                           string
	Header                         map[string][]string
	Method                         string
	Body                           string
	TLSServerName                  string
	TLSSkipVerify                  bool
	TCP                            string
	TCPUseTLS                      bool
	UDP                            string
	GRPC                           string
	OSService                      string
	GRPCUseTLS                     bool
	Interval                       catalog.Duration
	Timeout                        catalog.Duration
	DeregisterCriticalServiceAfter catalog.Duration
}

// Node returns the catalog entry of this node.
func (l *Local) Node() *catalog.Node {
	l.state.mu.RLock()
	defer l.state.mu.RUnlock()
	return l.state.node
}

// Services returns this node's services, keyed by ID.
func (l *Local) Services() map[string]*ServiceInfo {
	all := l.state.allServices()
	out := make(map[string]*ServiceInfo, len(all))
	for id, e := range all {
		out[id] = l.info(e.service)
	}
	return out
}

// NameOf returns the name of the service with the given ID.
func (l *Local) NameOf(id string) (name string, ok bool) {
	e, ok := l.state.service(id)
	if !ok {
		return "", false
	}
	return e.service.Name, true
}

// Check returns the check with the given ID. The caller must not modify it.
func (l *Local) Check(id string) (*catalog.Check, bool) {
	e, ok := l.state.check(id)
	return e.check, ok
}

// Service returns the service with the given ID, including its content hash.
func (l *Local) Service(id string) (*ServiceInfo, error) {
	e, ok := l.state.service(id)
	if !ok {
		return nil, fault.Newf(fault.NotFound, "unknown service ID: %s", id)
	}
	info := l.info(e.service)
	info.RunByNomad = l.reg.cfg.runByNomad(&e)
	if caller := l.reg.callerOf(&e); caller != (CallerInfo{}) {
		info.Caller = &caller
	}
	if to, ok := l.state.service(e.service.Proxy.DestinationServiceID); ok && to.service.Name == e.service.Proxy.DestinationServiceName {
		info.DestinationPorts = to.service.Ports
	}
	var err error
	info.ContentHash, err = contentHash(info)
	return info, err
}

// contentHash computes the same hash as Consul's agents, so that a client with a blocking query
// can switch between agents. To match, it hashes info as the official client's api.AgentService.
func contentHash(info *ServiceInfo) (string, error) {
	data, err := json.Marshal(info)
	if err != nil {
		return "", err
	}
	var known api.AgentService
	if err := json.Unmarshal(data, &known); err != nil {
		return "", err
	}
	var content any = &known
	if info.Caller != nil {
		content = []any{&known, info.Caller}
	}
	if len(info.DestinationPorts) > 0 {
		content = []any{content, info.DestinationPorts}
	}
	sum, err := hashstructure.Hash(content, hashstructure.FormatV1, nil)
	return strconv.FormatUint(sum, 16), err
}

// WaitService blocks until the service's content hash differs from hash or ctx is done, and then
// returns the service.
func (l *Local) WaitService(ctx context.Context, id, hash string) (*ServiceInfo, error) {
	for {
		_, bell := l.state.watch()
		info, err := l.Service(id)
		if err != nil || info.ContentHash != hash {
			return info, err
		}
		select {
		case <-bell:
		case <-ctx.Done():
			return info, nil
		}
	}
}

// Checks returns this node's checks, keyed by ID. They are shared and must not be modified.
func (l *Local) Checks() map[string]*catalog.Check {
	all := l.state.allChecks()
	out := make(map[string]*catalog.Check, len(all))
	for id, e := range all {
		out[id] = e.check
	}
	return out
}

// DeregisteringChecks returns copies of the checks that deregister their service when they stay critical, keyed by ID.
// Their Definition contains only the deregistration timeout.
func (l *Local) DeregisteringChecks() map[string]*catalog.Check {
	out := map[string]*catalog.Check{}
	for id, e := range l.state.allChecks() {
		if e.def != nil && e.def.DeregisterCriticalServiceAfter > 0 && e.check.ServiceID != "" {
			c := *e.check
			c.Definition = catalog.CheckDefinition{DeregisterCriticalServiceAfter: catalog.Duration(e.def.DeregisterCriticalServiceAfter)}
			out[id] = &c
		}
	}
	return out
}

// ServiceHealth returns the health of the service with the given ID.
func (l *Local) ServiceHealth(id string) (*HealthInfo, error) {
	e, ok := l.state.service(id)
	if !ok {
		return nil, fault.Newf(fault.NotFound, "ServiceId %s not found", id)
	}
	return health(l.info(e.service), l.state.checksAffecting(id)), nil
}

// ServicesHealth returns the health of every service with the given name, sorted by ID, and the
// worst status among them.
func (l *Local) ServicesHealth(name string) ([]*HealthInfo, catalog.Status, error) {
	var out []*HealthInfo
	worst := catalog.Passing
	for _, service := range l.state.servicesNamed(name) {
		h := health(l.info(service), l.state.checksAffecting(service.ID))
		worst = worse(worst, h.AggregatedStatus)
		out = append(out, h)
	}
	if out == nil {
		return nil, catalog.Critical, fault.Newf(fault.NotFound, "ServiceName %s Not Found", name)
	}
	return out, worst, nil
}

// worse returns the worse of two states; maintenance is worse than critical.
func worse(a, b catalog.Status) catalog.Status {
	order := []catalog.Status{catalog.Passing, catalog.Warning, catalog.Critical, catalog.Maintenance}
	if slices.Index(order, b) > slices.Index(order, a) {
		return b
	}
	return a
}

func health(info *ServiceInfo, checks []*catalog.Check) *HealthInfo {
	h := &HealthInfo{AggregatedStatus: catalog.Passing, Service: info, Checks: []HealthCheckInfo{}}
	for _, c := range checks {
		status := c.Status
		if c.CheckID == catalog.NodeMaintenance || strings.HasPrefix(c.CheckID, catalog.ServiceMaintenancePrefix) {
			status = catalog.Maintenance
		}
		h.AggregatedStatus = worse(h.AggregatedStatus, status)
		h.Checks = append(h.Checks, HealthCheckInfo{
			Node: c.Node, CheckID: c.CheckID, Name: c.Name, Status: c.Status, Notes: c.Notes,
			Output: c.Output, ServiceID: c.ServiceID, ServiceName: c.ServiceName,
		})
	}
	return h
}

func (l *Local) info(svc *catalog.Service) *ServiceInfo {
	out := &ServiceInfo{
		Kind: svc.Kind, ID: svc.ID, Service: svc.Name, Tags: svc.Tags, Meta: svc.Meta, Port: svc.Port, Ports: svc.Ports,
		Address: svc.Address, SocketPath: svc.SocketPath, TaggedAddresses: svc.TaggedAddresses,
		Weights: svc.Weights, EnableTagOverride: svc.EnableTagOverride, Locality: svc.Locality, Datacenter: l.cfg.Datacenter,
	}
	if svc.Kind != "" || svc.Proxy.DestinationServiceName != "" {
		out.Proxy = proxyInfo(svc.Proxy)
	}
	if svc.Connect.Native {
		out.Connect = &catalog.Connect{Native: true}
	}
	return out
}

// EmptyFields implements filter.EmptyFielder.
func (*ServiceInfo) EmptyFields() []string { return []string{"PeerName"} }
