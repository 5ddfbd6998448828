package definition

import (
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

const kindMeshGateway = "mesh-gateway"

func isGateway(kind string) bool { return strings.HasSuffix(kind, "-gateway") }

// ValidateGateway applies Consul's rules to a gateway's registration and returns the first error. It returns nil for other kinds of
// services. Enforce it only for new registrations, because earlier releases accepted invalid gateways.
func ValidateGateway(kind string, port int, p *catalog.Proxy) error {
	if !isGateway(kind) {
		return nil
	}
	const invalid = "The Proxy.%s configuration is invalid for a %s: remove it"
	var wrong mistakes
	wrong.add(kind == kindMeshGateway && port == 0, "Port must be non-zero for a %s", kind)
	wrong.add(len(p.Upstreams) > 0, invalid, "Upstreams", kind)
	wrong.add(p.DestinationServiceName != "", invalid, "DestinationServiceName", kind)
	wrong.add(p.DestinationServiceID != "", invalid, "DestinationServiceID", kind)
	wrong.add(p.LocalServiceAddress != "", invalid, "LocalServiceAddress", kind)
	wrong.add(p.LocalServicePort != 0, invalid, "LocalServicePort", kind)
	if len(wrong) > 0 {
		return fault.Newf(fault.Invalid, "Validation failed: %s", wrong[0])
	}
	return nil
}

// ValidateGateway applies the package-level ValidateGateway to s, and also rejects a gateway that has a sidecar.
func (s *Service) ValidateGateway() error {
	if isGateway(s.Kind) && s.Connect.SidecarService != nil {
		return fault.Newf(fault.Invalid, "Validation failed: a %s cannot have a sidecar service defined: remove it", s.Kind)
	}
	return ValidateGateway(s.Kind, s.Port, &s.Proxy)
}
