package authz

import (
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// Right identifies the ACL resource that guards access to a config entry.
type Right struct {
	Resource acl.Resource
	Name     string
	None     bool // no permission is required
	Any      bool // read access to any one name suffices, as does operator:read
}

// ConfigRead returns the permission required to read a config entry. For acl.Mesh, the operator
// rule applies if there is no mesh rule.
func ConfigRead(kind, name string) Right {
	switch kind {
	case configentry.KindServiceDefaults, configentry.KindServiceResolver, configentry.KindServiceRouter, configentry.KindServiceSplitter,
		configentry.KindIngressGateway, configentry.KindTerminatingGateway, configentry.KindAPIGateway, configentry.KindBoundAPIGateway:
		return Right{Resource: acl.Service, Name: name}
	case configentry.KindServiceIntentions:
		return Right{Resource: acl.Intention, Name: name}
	case configentry.KindTrafficPolicy:
		// The default policy "*" is pushed with every service, so the reader of any service may see it.
		return Right{Resource: acl.Service, Name: name, Any: name == catalog.AllServices}
	case configentry.KindClientNetworks:
		// Every agent gets the networks with its DNS token, so the reader of any service may see them.
		return Right{Resource: acl.Service, Name: catalog.AllServices, Any: true}
	case configentry.KindProxyDefaults:
		return Right{None: true}
	case configentry.KindRequestLimit:
		return Right{Resource: acl.Operator}
	}
	return Right{Resource: acl.Mesh}
}

// ConfigWrite returns the permission required to write a config entry.
func ConfigWrite(kind, name string) Right {
	switch kind {
	case configentry.KindServiceDefaults, configentry.KindServiceResolver, configentry.KindServiceRouter, configentry.KindServiceSplitter:
		return Right{Resource: acl.Service, Name: name}
	case configentry.KindServiceIntentions:
		return Right{Resource: acl.Intention, Name: name}
	case configentry.KindTrafficPolicy:
		if name == catalog.AllServices {
			return Right{Resource: acl.Operator}
		}
		return Right{Resource: acl.Service, Name: name}
	case configentry.KindRequestLimit, configentry.KindClientNetworks:
		return Right{Resource: acl.Operator}
	}
	return Right{Resource: acl.Mesh}
}

// Entry reports whether a config entry may be read.
func (v *Filter) Entry(e *configentry.Entry) bool { return v.Has(ConfigRead(e.Kind, e.Name)) }

// AllEntries reports whether every possible config entry may be read.
func (v *Filter) AllEntries() bool {
	byName := v.Under(acl.Service, "", acl.Read) && v.Under(acl.Intention, "", acl.Read)
	return byName && v.MayRead(acl.Mesh, "") && v.MayRead(acl.Operator, "")
}

// Has reports whether the token has read access to r, which comes from ConfigRead.
func (v *Filter) Has(r Right) bool {
	if r.Any {
		return v.Any(r.Resource, "", acl.Read) || v.MayRead(acl.Operator, "")
	}
	return r.None || v.MayRead(r.Resource, r.Name)
}

// NeedTargets returns an error unless the token may read every service to which e sends traffic. Without this check, DNS would
// reveal the instances of an unreadable service under e's name.
func (v *Filter) NeedTargets(e *configentry.Entry) error {
	for _, service := range targetsOf(&e.Body) {
		if service == "" { // the entry's own service
			continue
		}
		if err := v.Need(acl.Service, service, acl.Read); err != nil {
			return err
		}
	}
	return nil
}

func targetsOf(b *configentry.Body) (services []string) {
	switch {
	case b.ServiceResolver != nil:
		if to := b.ServiceResolver.Redirect; to != nil {
			services = append(services, to.Service)
		}
		for _, subset := range slices.Sorted(maps.Keys(b.ServiceResolver.Failover)) {
			failover := b.ServiceResolver.Failover[subset]
			services = append(services, failover.Service)
			for _, to := range failover.Targets {
				services = append(services, to.Service)
			}
		}
	case b.ServiceSplitter != nil:
		for _, to := range b.ServiceSplitter.Splits {
			services = append(services, to.Service)
		}
	case b.ServiceRouter != nil:
		for _, route := range b.ServiceRouter.Routes {
			if route.Destination != nil {
				services = append(services, route.Destination.Service)
			}
		}
	case b.TrafficPolicy != nil && b.TrafficPolicy.Split != nil:
		for _, to := range *b.TrafficPolicy.Split {
			services = append(services, to.Service)
		}
	}
	return services
}
