package configentry

import (
	"crypto/tls"
	"encoding/json"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// IngressGateway accepts traffic from outside the mesh.
type IngressGateway struct {
	TLS       GatewayTLS
	Listeners []IngressListener
	Defaults  *IngressLimits `json:",omitempty"`
}

// TerminatingGateway forwards traffic to services outside the mesh.
type TerminatingGateway struct {
	Services []LinkedService `json:",omitempty"`
}

// APIGateway accepts traffic from outside the mesh and routes it.
type APIGateway struct {
	TLS       GatewayTLS
	Listeners []APIListener
	Defaults  *UpstreamLimits `json:",omitempty"`
	ExtAuthz  *ExtAuthz       `json:",omitempty"`
	Status    Status
}

// BoundAPIGateway is an API gateway with its routes. Only servers write it.
type BoundAPIGateway struct {
	Listeners []struct {
		Name         string
		Routes       []Reference
		Certificates []Reference
	}
}

// Certificate holds a certificate and its private key, either as PEM text or as file names.
type Certificate struct {
	Certificate string
	PrivateKey  string
}

// Types nested in gateway entries.
type (
	// GatewayTLS configures TLS for a gateway or one of its listeners.
	GatewayTLS struct {
		Enabled       bool
		SDS           *SDS     `json:",omitempty"`
		TLSMinVersion string   `json:",omitempty"`
		TLSMaxVersion string   `json:",omitempty"`
		CipherSuites  []string `json:",omitempty"`
	}
	// SDS identifies a certificate provided by an Envoy secret discovery service.
	SDS struct {
		ClusterName  string `json:",omitempty"`
		CertResource string `json:",omitempty"`
	}
	// ServiceTLS configures TLS for one service.
	ServiceTLS struct {
		SDS *SDS `json:",omitempty"`
	}
	// IngressLimits caps an ingress gateway's upstream connections and requests.
	IngressLimits struct {
		MaxConnections        *uint32
		MaxPendingRequests    *uint32
		MaxConcurrentRequests *uint32
		PassiveHealthCheck    *PassiveHealthCheck `json:",omitempty"`
	}
	// IngressListener configures a port on which an ingress gateway listens.
	IngressListener struct {
		Port     int
		Protocol string
		Services []IngressService
		TLS      *GatewayTLS `json:",omitempty"`
	}
	// IngressService is a service behind a listener.
	IngressService struct {
		Name                  string
		Hosts                 []string
		Namespace             string              `json:",omitempty"`
		Partition             string              `json:",omitempty"`
		TLS                   *ServiceTLS         `json:",omitempty"`
		RequestHeaders        *HeaderChanges      `json:",omitempty"`
		ResponseHeaders       *HeaderChanges      `json:",omitempty"`
		MaxConnections        *uint32             `json:",omitempty"`
		MaxPendingRequests    *uint32             `json:",omitempty"`
		MaxConcurrentRequests *uint32             `json:",omitempty"`
		PassiveHealthCheck    *PassiveHealthCheck `json:",omitempty"`
	}
	// LinkedService is a service behind a terminating gateway.
	LinkedService struct {
		DisableAutoHostRewrite bool   `json:",omitempty"`
		Namespace              string `json:",omitempty"`
		Name                   string `json:",omitempty"`
		CAFile                 string `json:",omitempty"`
		CertFile               string `json:",omitempty"`
		KeyFile                string `json:",omitempty"`
		SNI                    string `json:",omitempty"`
	}
	// APIListener configures a port on which an API gateway listens.
	APIListener struct {
		Name                string
		Hostname            string
		Port                int
		Protocol            string
		TLS                 APIListenerTLS
		Override            *APIPolicy `json:",omitempty"`
		Default             *APIPolicy `json:",omitempty"`
		MaxRequestHeadersKB *uint32    `json:",omitempty"`
	}
	// APIListenerTLS configures TLS for an APIListener.
	APIListenerTLS struct {
		Certificates []Reference
		SDS          *SDS     `json:",omitempty"`
		MaxVersion   string   `json:",omitempty" alias:"tlsmaxversion"`
		MinVersion   string   `json:",omitempty" alias:"tlsminversion"`
		CipherSuites []string `json:",omitempty"`
	}
	// APIPolicy specifies the JWT requirements for requests to a listener.
	APIPolicy struct {
		JWT *JWTRequirement `json:",omitempty"`
	}
	// ExtAuthz enables external authorization.
	ExtAuthz struct{ Enabled bool }
	// Reference identifies another config entry, or a section of one.
	Reference struct {
		Kind        string
		Name        string
		SectionName string
		Partition   string `json:",omitempty"`
		Namespace   string `json:",omitempty"`
	}
	// Status lists the conditions of a gateway or route. Clients cannot set it.
	Status struct{ Conditions []Condition }
	// Condition describes one aspect of a gateway's or route's state.
	Condition struct {
		Type, Status, Reason, Message string
		Resource                      *Reference
		LastTransitionTime            *time.Time
	}
)

func (g *IngressGateway) normalize() {
	for i := range g.Listeners {
		l := &g.Listeners[i]
		if l.Protocol = strings.ToLower(l.Protocol); l.Protocol == "" {
			l.Protocol = "tcp"
		}
	}
}

func (g *IngressGateway) validate(*Entry) error {
	ports := map[int]bool{}
	for _, l := range g.Listeners {
		if l.Port < 1 || l.Port > 65535 {
			return fault.Newf(fault.Invalid, "the gateway's listener port %d is not a port number (1 to 65535)", l.Port)
		}
		if ports[l.Port] {
			return fault.Newf(fault.Invalid, "port %d declared on two listeners: give each listener of the gateway its own", l.Port)
		}
		ports[l.Port] = true
		if err := l.check(); err != nil {
			return err
		}
	}
	return nil
}

func (l *IngressListener) check() error {
	switch {
	case l.Protocol != "tcp" && !protocolOfHTTP(l.Protocol):
		return fault.Newf(fault.Invalid, "protocol must be 'tcp', 'http', 'http2', or 'grpc'. '%s' is an unsupported protocol", l.Protocol)
	case len(l.Services) == 0:
		return fault.Newf(fault.Invalid, "No service declared for listener with port %d: add one to its Services", l.Port)
	case l.Protocol == "tcp" && len(l.Services) > 1:
		return fault.Newf(fault.Invalid,
			"Multiple services per listener are only supported for L7 protocols, 'http', 'grpc' and 'http2' (listener on port %d)", l.Port)
	}
	seen := map[string]bool{}
	for _, s := range l.Services {
		switch {
		case s.Name == "":
			return fault.Newf(fault.Invalid, "Service name cannot be blank (listener on port %d)", l.Port)
		case s.Name == "*" && l.Protocol == "tcp":
			return fault.Newf(fault.Invalid,
				"Wildcard service name is only valid for protocol = 'http', 'http2' and 'grpc' (listener on port %d)", l.Port)
		case s.Name == "*" && len(s.Hosts) > 0:
			return fault.Newf(fault.Invalid, "Associating hosts to a wildcard service is not supported (listener on port %d)", l.Port)
		case l.Protocol == "tcp" && len(s.Hosts) > 0:
			return fault.Newf(fault.Invalid,
				"Associating hosts to a service is not supported for the %s protocol (listener on port %d)", l.Protocol, l.Port)
		case seen[s.Name]:
			return fault.Newf(fault.Invalid, "Service %s cannot be added multiple times (listener on port %d): keep one", s.Name, l.Port)
		}
		seen[s.Name] = true
	}
	return nil
}

func (g *TerminatingGateway) normalize() {}

func (g *TerminatingGateway) validate(*Entry) error {
	seen := map[string]bool{}
	for _, s := range g.Services {
		switch files := countSet(s.CAFile, s.CertFile, s.KeyFile); {
		case s.Name == "":
			return fault.Newf(fault.Invalid, "Service name cannot be blank. Set Name in each of the terminating gateway's Services")
		case seen[s.Name]:
			return fault.Newf(fault.Invalid, "Service %q was specified more than once in the terminating gateway: keep one", s.Name)
		case files > 0 && (s.CAFile == "" || (s.CertFile == "") != (s.KeyFile == "")):
			return fault.Newf(fault.Invalid, "Service %q must have a CertFile, CAFile, and KeyFile specified for TLS origination", s.Name)
		}
		seen[s.Name] = true
	}
	return nil
}

func (g *APIGateway) normalize() {
	for i := range g.Listeners {
		l := &g.Listeners[i]
		l.Protocol = strings.ToLower(l.Protocol)
		for j := range l.TLS.Certificates {
			if l.TLS.Certificates[j].Kind == "" {
				l.TLS.Certificates[j].Kind = KindInlineCertificate
			}
		}
	}
	g.Status = Status{} // clients cannot set the status
}

func (g *APIGateway) validate(*Entry) error {
	names := map[string]bool{}
	for _, l := range g.Listeners {
		if names[l.Name] {
			return fault.Newf(fault.Invalid, "api gateway has multiple listeners with the name: %q; rename one", l.Name)
		}
		names[l.Name] = true
		if l.Port < 1 || l.Port > 65535 {
			return fault.Newf(fault.Invalid, "api gateway listener %q: port %d not in the range of 1-65535", l.Name, l.Port)
		}
		if l.Protocol != "tcp" && !protocolOfHTTP(l.Protocol) {
			return fault.Newf(fault.Invalid,
				"api gateway listener %q: unsupported protocol %q, must be one of 'tcp', 'http', 'http2', or 'grpc'", l.Name, l.Protocol)
		}
		if l.Protocol == "tcp" && l.Hostname != "" {
			return fault.Newf(fault.Invalid, "api gateway listener %q: hostname specification is not supported when using TCP", l.Name)
		}
		for _, c := range l.TLS.Certificates {
			if c.Kind != KindInlineCertificate && c.Kind != KindFileCertificate {
				return fault.Newf(fault.Invalid,
					"api gateway listener %q: unsupported certificate kind: "+
						"%q, must be 'inline-certificate' or 'file-system-certificate'", l.Name, c.Kind)
			}
			if c.Name == "" {
				return fault.Newf(fault.Invalid, "api gateway listener %q: certificate reference must have a name", l.Name)
			}
		}
	}
	return nil
}

func (g *BoundAPIGateway) normalize() {}

func (g *BoundAPIGateway) validate(*Entry) error {
	return fault.Newf(fault.Invalid, "bound-api-gateway entries are created by the servers; write an api-gateway instead")
}

func (c *Certificate) normalize() {}

func (c *Certificate) validate(e *Entry) error {
	switch {
	case c.Certificate == "":
		return fault.Newf(fault.Invalid, "certificate is required: set Certificate in the config entry")
	case c.PrivateKey == "":
		return fault.Newf(fault.Invalid, "private key is required: set PrivateKey in the config entry")
	case e.Kind == KindFileCertificate:
		return nil
	}
	if _, err := tls.X509KeyPair([]byte(c.Certificate), []byte(c.PrivateKey)); err != nil {
		return fault.Newf(fault.Invalid, "certificate and private key do not match: %w", err)
	}
	return nil
}

// MarshalJSON encodes unset limits as 0.
func (l IngressLimits) MarshalJSON() ([]byte, error) {
	type plain IngressLimits
	for _, limit := range []**uint32{&l.MaxConnections, &l.MaxPendingRequests, &l.MaxConcurrentRequests} {
		if *limit == nil {
			*limit = new(uint32)
		}
	}
	return json.Marshal(plain(l))
}
