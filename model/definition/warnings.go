package definition

import (
	"reflect"
	"slices"

	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

const noEffect = "service %.100q: %.100s is stored, but has no effect; docs/reference/mesh.md says what the built-in proxy obeys"

// Warnings returns a warning for each setting in a service's registration that has no effect.
func Warnings(name, kind string, p *catalog.Proxy) warning.List {
	list := unmarkedWarnings(name, kind, p)
	add := func(is bool, field string) {
		if is {
			list.Addf(noEffect, name, field)
		}
	}
	add(p.Mode != "" && p.Mode != "direct", "Proxy.Mode")
	add(p.MutualTLSMode != "" && p.MutualTLSMode != "strict", "Proxy.MutualTLSMode")
	add(usesGateway(p.MeshGateway), "Proxy.MeshGateway")
	add(isSet(p.TransparentProxy), "Proxy.TransparentProxy")
	add(isSet(p.AccessLogs), "Proxy.AccessLogs")
	add(isSet(p.EnvoyExtensions), "Proxy.EnvoyExtensions")
	return list
}

// Warnings returns a warning for each setting in s or its sidecar that has no effect.
func (s *Service) Warnings() warning.List {
	list := Warnings(s.Name, s.Kind, &s.Proxy)
	more := AddressWarnings("service", s.Name, s.Address, s.TaggedAddresses)
	if car := s.SidecarService("", 1); car != nil {
		more = append(more, car.Warnings()...)
	}
	for _, w := range more {
		list.Addf("%s", w)
	}
	return list
}

// unmarkedWarnings warns about gateway and upstream settings that have no effect. It omits the fields with a `later` struct tag,
// because the decoder of configuration files already warns about them.
func unmarkedWarnings(name, kind string, p *catalog.Proxy) (list warning.List) {
	if isGateway(kind) {
		list.Addf("service %.100q: it is registered, but no %.64s runs here and no connection uses one; see docs/reference/mesh.md", name, kind)
	}
	obeyed := []string{
		"DestinationType", "DestinationName", "DestinationPort", "Datacenter", "Config",
		"LocalBindAddress", "LocalBindPort", "LocalBindSocketPath", "LocalBindSocketMode",
	}
	for _, u := range catalog.Objects(p.Upstreams) {
		var keys []string // sort only the keys that get a warning: a request may have thousands of upstreams
		for key := range u {
			unused := !slices.Contains(obeyed, key) && isSet(u[key])
			switch key {
			case "DestinationNamespace", "DestinationPartition":
				unused = unused && u.Text(key) != "default"
			case "MeshGateway": // skip a mode inherited from the proxy, which gets a separate warning
				unused = usesGateway(u.Child(key)) && u.Child(key).Text("Mode") != p.MeshGateway.Text("Mode")
			}
			if unused {
				keys = append(keys, key)
			}
		}
		slices.Sort(keys)
		for _, key := range keys {
			list.Addf(noEffect, name, key+" of the upstream "+u.Text("DestinationName"))
		}
	}
	return list
}

func usesGateway(o catalog.Object) bool { return o.Text("Mode") != "" && o.Text("Mode") != "none" }

// isSet reports whether a decoded value contains any non-zero value. Clients send zero values for unset fields.
func isSet(value any) bool {
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Invalid:
		return false
	case reflect.Map, reflect.Slice:
		for _, item := range v.Seq2() {
			if isSet(item.Interface()) {
				return true
			}
		}
		return false
	default:
		return !v.IsZero()
	}
}
