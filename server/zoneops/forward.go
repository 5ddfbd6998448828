package zoneops

import (
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/model/upstream"
	"consul.internal/server/authz"
)

// admitSettings returns an error if the settings are not allowed for the named zone. Editor.Finish checks their syntax.
func (s *Ops) admitSettings(name string, settings dnszone.Settings) error {
	if settings.Type() == dnszone.Writable {
		return nil
	}
	if name == s.domain() {
		return fault.Newf(fault.Invalid, "%s is the agent's domain, so it cannot be a %s zone", dnszone.Display(name), settings.Type())
	}
	if settings.Type() == dnszone.Secondary && dnszone.Within(name, s.domain()) {
		return fault.Newf(fault.Invalid, "DNS zone %s is within the agent's domain, so it cannot be a secondary zone", dnszone.Display(name))
	}
	if err := s.names().CheckServers(settings.Forward.All()); err != nil {
		return fault.Newf(fault.Invalid, "DNS zone %s: %w", dnszone.Display(name), err)
	}
	return nil
}

// warnOfForward adds warnings about settings of a forwarded zone that may not work as intended.
func (s *Ops) warnOfForward(list *warning.List, v *authz.Filter, z *dnszone.Zone) {
	forward := &z.Settings.Forward
	for _, dc := range slices.Sorted(maps.Keys(forward.Datacenters)) {
		if !s.isDatacenter(dc) {
			list.Addf("no datacenter %s is known; check the spelling", dc)
		}
	}
	encrypted, plain := false, false
	for _, text := range forward.In(s.Config.Datacenter) {
		to, err := dnszone.ParseServer(text)
		if err != nil || text == dnszone.Recursors {
			continue
		}
		encrypted, plain = encrypted || to.Address.Transport != upstream.Plain, plain || to.Address.Transport == upstream.Plain
		if n := s.parse(to.Name); n.Kind == authdns.Service && v.MayRead(acl.Service, n.Label) && !s.targetExists(n) {
			list.Addf("%s does not exist yet, and the zone's names are SERVFAIL without a server; check the spelling", dnszone.Display(to.Name))
		}
	}
	if encrypted && plain {
		list.Addf("some servers of the zone are encrypted and others are not, so its names may travel as plain text")
	}
}
