package definition

import (
	"cmp"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
)

// Service is a local service definition from a configuration file or a registration request.
type Service struct {
	Pos               hclconf.Range                     `hcl:",range"` // source position; cleared during validation
	Kind              string                            `hcl:"kind" doc:"kind of proxy; empty for an ordinary service"`
	ID                string                            `hcl:"id" doc:"ID, unique on this agent; default is the name"`
	Name              string                            `hcl:"name,service" doc:"service name that clients look up"`
	Tags              []string                          `hcl:"tags" doc:"tags"`
	Address           string                            `hcl:"address" doc:"address; default is the node's"`
	TaggedAddresses   map[string]catalog.ServiceAddress `hcl:"tagged_addresses" doc:"addresses by tag, such as lan and wan"`
	Meta              map[string]string                 `hcl:"meta" doc:"service metadata, up to 64 key/value pairs"`
	Port              int                               `hcl:"port" doc:"port"`
	Ports             catalog.ServicePorts              `hcl:"ports" doc:"named ports, one of them the default; an alternative to port"`
	SocketPath        string                            `hcl:"socket_path" doc:"Unix socket, instead of address and port"`
	Weights           *Weights                          `hcl:"weights" doc:"DNS SRV weights"`
	EnableTagOverride bool                              `hcl:"enable_tag_override" doc:"preserve tag changes made directly in the catalog"`
	Token             string                            `hcl:"token" doc:"ACL token to register with"`
	Check             []Check                           `hcl:"check" doc:"health checks for the service"`
	Checks            []Check                           `hcl:"checks" doc:"health checks for the service"`
	Proxy             catalog.Proxy                     `hcl:"proxy" doc:"proxy settings"`
	Connect           Connect                           `hcl:"connect" doc:"service mesh settings"`
	Locality          *catalog.Locality                 `hcl:"locality" doc:"region and zone, in place of the agent's"`

	_ [0]string `hcl:"namespace" absent:"Namespaces are a Consul Enterprise feature" later:"enterprise" doc:"namespace"`
	_ [0]string `hcl:"partition" absent:"Partitions are a Consul Enterprise feature" later:"enterprise" doc:"admin partition"`
	_ [0]string `hcl:"peer_name" later:"enterprise" doc:"peer"`
	_ struct{}  `hcl:"ai" later:"never" doc:"AI agent settings sent by newer clients"`
}

// Weights are the DNS SRV weights of a service.
type Weights struct {
	Passing *int `hcl:"passing" doc:"weight while passing"`
	Warning *int `hcl:"warning" doc:"weight while warning"`
}

// MaxBody is the maximum size in bytes of a registration request body. Even a fully configured
// proxy needs only a few dozen KiB.
const MaxBody = 1 << 20

// DecodeService decodes the body of a service registration. Unknown fields, duplicate fields and
// type mismatches yield fault.Invalid errors. Errors from r are returned unchanged.
func DecodeService(r io.Reader) (*Service, error) {
	s := new(Service)
	if err := decode(r, s); err != nil {
		return nil, err
	}
	if s.Weights != nil { // unlike in configuration files, an omitted weight defaults to 0
		for _, w := range []**int{&s.Weights.Passing, &s.Weights.Warning} {
			*w = cmp.Or(*w, new(0))
		}
	}
	if err := s.normalize(); err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	s.clearPositions()
	return s, nil
}

// DecodeCheck decodes the body of a check registration, as DecodeService does.
func DecodeCheck(r io.Reader) (*Check, error) {
	d := new(Check)
	if err := decode(r, d); err != nil {
		return nil, err
	}
	d.Pos = hclconf.Range{}
	return d, nil
}

// CheckUpdate is the request body for updating a TTL check.
type CheckUpdate struct {
	Status catalog.Status `hcl:"status"`
	Output string         `hcl:"output"`
}

// DecodeCheckUpdate decodes the body of a TTL check update.
func DecodeCheckUpdate(r io.Reader) (*CheckUpdate, error) {
	u := new(CheckUpdate)
	return u, decode(r, u)
}

// decode reads a request body from r and fills the given struct according to its hcl tags.
func decode(r io.Reader, into any) error {
	body, err := io.ReadAll(io.LimitReader(r, MaxBody+1))
	if err != nil {
		return err // pass read errors such as *http.MaxBytesError through unchanged
	}
	if len(body) > MaxBody {
		return fault.Newf(fault.Invalid,
			"the request body with the service or check is larger than %d bytes: shorten the definition", MaxBody)
	}
	return fault.With(fault.Invalid, hclconf.DecodeBody(body, into))
}

// clearPositions zeroes the source positions, so that identical definitions compare equal.
func (s *Service) clearPositions() {
	s.Pos = hclconf.Range{}
	if car := s.Connect.SidecarService; car != nil {
		car.clearPositions()
	}
	for i := range s.Checks {
		s.Checks[i].Pos = hclconf.Range{}
	}
}

// normalize moves all checks to Checks, fills in Port from Ports, and converts the keys of
// proxy settings to the HTTP API's CamelCase form.
func (s *Service) normalize() error {
	all := make([]Check, 0, len(s.Check)+len(s.Checks))
	for _, c := range s.Check {
		if !isEmpty(c) { // clients without a check send "Check": {}
			all = append(all, c)
		}
	}
	s.Check, s.Checks = nil, append(all, s.Checks...)
	if len(s.Checks) == 0 {
		s.Checks = nil
	}
	p := &s.Proxy
	p.MeshGateway, p.Expose, p.TransparentProxy, p.AccessLogs = camelKeys(p.MeshGateway),
		camelKeys(p.Expose), camelKeys(p.TransparentProxy), camelKeys(p.AccessLogs)
	for i, u := range p.Upstreams {
		if _, ok := u.(map[string]any); !ok {
			return fmt.Errorf("Proxy.Upstreams[%d]: expected an object, found %v", i, u)
		}
	}
	if len(p.Upstreams) > 0 {
		p.Upstreams, _ = camelValue(p.Upstreams).([]any)
	}
	s.Port = cmp.Or(s.Port, s.Ports.Default())
	completeProxy(p)
	if s.Kind == KindProxy {
		s.Connect.SidecarService = nil // a proxy needs no sidecar, but earlier releases accepted the block
	}
	if car := s.Connect.SidecarService; car != nil {
		s.Connect.SidecarService = new(*car) // copy first: other copies of s share this pointer
		return s.Connect.SidecarService.normalize()
	}
	return nil
}

func isEmpty(c Check) bool {
	c.Pos = hclconf.Range{}
	if len(c.Header) == 0 {
		c.Header = nil
	}
	if len(c.Args) == 0 {
		c.Args = nil
	}
	return reflect.DeepEqual(c, Check{})
}

// CheckIDs returns the IDs of the service's checks, generating a default for each unset ID.
func (s *Service) CheckIDs() []string {
	ids := make([]string, len(s.Checks))
	for i := range s.Checks {
		own := "service:" + cmp.Or(s.ID, s.Name)
		if len(s.Checks) > 1 {
			own = fmt.Sprintf("%s:%d", own, i+1)
		}
		ids[i] = cmp.Or(s.Checks[i].ID, own)
	}
	return ids
}

// Numbered reports whether the check's ID has the form that Service.CheckIDs generates. Such an ID changes when checks are added to
// the service or removed from it.
func (d *Check) Numbered() bool {
	rest, own := strings.CutPrefix(d.ID, "service:"+d.ServiceID)
	number, several := strings.CutPrefix(rest, ":")
	_, err := strconv.ParseUint(number, 10, 32)
	validSuffix := rest == "" || (several && err == nil)
	return own && d.ServiceID != "" && validSuffix
}

// OwnChecks returns the service's checks with ID, name, service and token set.
func (s *Service) OwnChecks() []Check {
	out := make([]Check, len(s.Checks))
	for i, id := range s.CheckIDs() {
		d := s.Checks[i]
		d.ID, d.ServiceID = id, cmp.Or(s.ID, s.Name)
		d.Name = cmp.Or(d.Name, fmt.Sprintf("Service '%s' check", s.Name))
		d.Token = cmp.Or(d.Token, s.Token)
		out[i] = d
	}
	return out
}

// SRVWeights returns the service's SRV weights, using the default for any that is unset.
func (s *Service) SRVWeights() catalog.Weights {
	out := catalog.DefaultWeights
	if w := s.Weights; w != nil && w.Passing != nil {
		out.Passing = *w.Passing
	}
	if w := s.Weights; w != nil && w.Warning != nil {
		out.Warning = *w.Warning
	}
	return out
}

// camelKeys converts keys such as destination_name to the HTTP API's form, DestinationName.
// Values under "config" and "arguments" are left unchanged, because the proxy interprets them.
func camelKeys(m map[string]any) map[string]any {
	if m == nil {
		return nil
	}
	out := make(map[string]any, len(m))
	for k, v := range m {
		var name strings.Builder
		for part := range strings.SplitSeq(k, "_") {
			if part != "" {
				name.WriteString(strings.ToUpper(part[:1]) + part[1:])
			}
		}
		if n := name.String(); n != "Config" && n != "Arguments" {
			v = camelValue(v)
		}
		out[name.String()] = v
	}
	return out
}

func camelValue(v any) any {
	switch v := v.(type) {
	case map[string]any:
		return camelKeys(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = camelValue(v[i])
		}
		return out
	}
	return v
}
