package server

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/server/authz"
	"consul.internal/store/fsm"
)

// outdatedWarning adds warnings about the client agents and the remote datacenters that are too old to obey traffic
// policies and drains. The argument what names the object that was written, such as "the drain".
func (s *Server) outdatedWarning(to *warning.List, v *authz.Filter, what string) {
	s.outdatedAgents(to, v, what)
	_, datacenters := s.deps.Outdated(fsm.SteeringLevel)
	if len(datacenters) == 0 {
		return
	}
	to.Addf("these datacenters have servers of an earlier release, and ignore %s until they are upgraded: %s", what, someOf(datacenters))
	if len(s.remoteDatacenters()) > len(datacenters) {
		to.Addf("an upgraded datacenter ignores %s too while such a server is its only relay to %s: "+
			`"consul federation status" there says so`, what, s.cfg.Datacenter)
	}
}

// outdatedAgents is the part of outdatedWarning that concerns this datacenter.
func (s *Server) outdatedAgents(to *warning.List, v *authz.Filter, what string) {
	s.agentsBelow(to, v, fsm.SteeringLevel, what)
}

// agentsBelow adds a warning about the client agents that ignore something, because they lack a command level.
func (s *Server) agentsBelow(to *warning.List, v *authz.Filter, level uint16, what string) {
	if agents, _ := s.deps.Outdated(int(level)); len(agents) > 0 {
		to.Addf("these client agents of %s run an earlier release, and ignore %s until they are upgraded: %s",
			s.cfg.Datacenter, what, someNodes(v, agents))
	}
}

// someOf lists the first names, and counts the rest.
func someOf(names []string) string { return firstOf(names, len(names)) }

// someNodes is like someOf, but only counts the nodes that may not be read.
func someNodes(v *authz.Filter, names []string) string {
	if quoted := v.QuotedNodes(names); len(quoted) > 0 {
		return firstOf(quoted, len(names))
	}
	return fmt.Sprintf("%d that the token may not read", len(names))
}

func firstOf(names []string, total int) string {
	names = names[:min(len(names), 3)]
	if len(names) == total {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
}

// requireZoneLevel returns an error until the servers of all datacenters know DNS zones. The argument names what is refused.
// A server that is down counts with the level that it had last.
func (s *Server) requireZoneLevel(what string) error {
	return s.requireLevelOfAll(fsm.ZoneLevel, "0.3.0", what)
}

// requireEverywhere returns an error until the servers of all datacenters know forwarded and secondary zones.
func (s *Server) requireEverywhere(t dnszone.ZoneType) error {
	return s.requireLevelOfAll(fsm.ContinuityLevel, "0.4.0", string(t)+" zones")
}

// admitEverywhere returns an error if an entry, which may be nil, has Everywhere and a server of any datacenter would drop that field.
func (s *Server) admitEverywhere(e *configentry.Entry) error {
	if !e.Everywhere() {
		return nil
	}
	return s.requireLevelOfAll(fsm.ContinuityLevel, "0.4.0", "traffic policies with Everywhere")
}

// requireLevelOfAll returns an error until the servers of all datacenters have the command level of a release.
func (s *Server) requireLevelOfAll(level uint16, release, what string) error {
	if err := s.store.RequireLevel(level); err != nil {
		return fmt.Errorf("%s need release %s on all servers: %w", what, release, err)
	}
	var outdated []string
	for _, servers := range s.remoteDatacenters() {
		for _, sv := range servers {
			if max(sv.Level, sv.LastLevel) < int(level) {
				outdated = append(outdated, sv.Name)
			}
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	slices.Sort(outdated)
	return fault.Newf(fault.Conflict, "%s need release %s on the servers of all datacenters: upgrade %s first, "+
		"or remove those that are gone for good with \"consul force-leave -wan\"", what, release, someOf(outdated))
}
