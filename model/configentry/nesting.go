package configentry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// This file finds chains of splits and redirects that exceed catalog.MaxRedirects, MaxNesting or MaxParts. A lookup would stop
// partway through such a chain.

// overreach is a chain of services whose last split or redirect exceeds a limit, so that lookups ignore it.
type overreach struct {
	services []string
	limit    string
}

func (o *overreach) String() string {
	quoted := make([]string, len(o.services))
	for i, service := range o.services {
		quoted[i] = fmt.Sprintf("%.64q", service)
	}
	return fmt.Sprintf("%s, and a lookup would end early on its way through %s", o.limit, strings.Join(quoted, ", "))
}

// walker traverses splits and redirects in the same way as package resolve, and records a chain that exceeds a limit.
type walker struct {
	set   Set
	mesh  bool
	found *overreach
}

// redirected follows a service's redirects and returns the final service, or "" if the chain loops or is too long. It also follows
// redirects to other datacenters, because all datacenters have the same config entries.
func (w *walker) redirected(service string) string {
	way := []string{catalog.Fold(service)}
	for {
		service = way[len(way)-1]
		e, r := resolverOf(w.set, service)
		if r.Redirect == nil || (!w.mesh && !e.AffectsDNS()) {
			return service
		}
		next := catalog.Fold(cmp.Or(r.Redirect.Service, service))
		switch {
		case len(way) > catalog.MaxRedirects && (next != service || r.Redirect.Datacenter != ""):
			w.found = &overreach{append(way, next), fmt.Sprintf("at most %d redirects in a row are followed", catalog.MaxRedirects)}
			return ""
		case next == service:
			return service
		case slices.Contains(way, next): // a loop, which Check reports
			return ""
		}
		way = append(way, next)
	}
}

// legs returns the targets of the split that applies to service, and the name of the service that the split belongs to.
func (w *walker) legs(service string) (of string, legs []catalog.Target) {
	end := w.redirected(service)
	for _, of := range []string{service, end} { // the service's own policy takes precedence over the redirect target's
		if e := w.set.Get(KindTrafficPolicy, of); e != nil {
			for _, leg := range valueOf(e.policy().Split) {
				legs = append(legs, leg.target(of))
			}
			break
		}
	}
	if len(legs) > 0 || !w.mesh {
		return end, legs
	}
	for _, leg := range valueOf(RoutingOf(w.set.Get, service)).Split {
		legs = append(legs, leg.To)
	}
	return catalog.Fold(service), legs
}

// divide returns the number of parts into which nested splits divide the traffic to service. It sets w.found if a limit is
// exceeded.
//
// The above argument lists the services of the enclosing splits, outermost first. The before argument counts the parts that the
// innermost of those splits has so far.
func (w *walker) divide(service string, above []string, before int) (parts int) {
	of, legs := w.legs(service)
	way := append(slices.Clip(above), of)
	switch {
	case len(legs) == 0 || slices.Contains(above, of):
		return 1
	case len(above) >= catalog.MaxNesting:
		w.found = &overreach{way, fmt.Sprintf("at most %d splits in a row are followed", catalog.MaxNesting)}
	case before >= catalog.MaxParts:
		w.found = &overreach{way, fmt.Sprintf("a split is divided further only until it has %d legs", catalog.MaxParts)}
	}
	for _, to := range legs {
		switch {
		case w.found != nil:
			return 1
		case to.Service == "" || to.Datacenter != "" || to.Subset != "":
			parts++
		default:
			parts += w.divide(to.Service, way, parts)
		}
	}
	return parts
}

func overreachOf(s Set, service string, mesh bool) *overreach {
	w := &walker{set: s, mesh: mesh}
	w.divide(service, nil, 0)
	return w.found
}

// leadsOn reports whether e has a split or a redirect. e may be nil.
func (e *Entry) leadsOn() bool {
	b := valueOf(e).Body
	return len(valueOf(e.policy().Split)) > 0 || b.ServiceSplitter != nil || valueOf(b.ServiceResolver).Redirect != nil
}

// ChainKinds returns the kinds of entries that can split or redirect traffic to another service.
func ChainKinds() []string {
	return []string{KindTrafficPolicy, KindServiceSplitter, KindServiceResolver}
}

// leading returns the services that have a split or a redirect.
func leading(s Set) (services []string) {
	for _, kind := range ChainKinds() {
		for e := range s.List(kind) {
			if e.leadsOn() {
				services = append(services, e.Name)
			}
		}
	}
	return services
}

// Overreaches returns a message for each service whose DNS lookups would exceed a limit on splits or redirects.
func Overreaches(s Set) (texts []string) {
	for _, service := range slices.Compact(slices.Sorted(slices.Values(leading(s)))) {
		if o := overreachOf(s, service, false); o != nil {
			texts = append(texts, o.String())
		}
	}
	return texts
}

// newOverreach returns a chain of splits or redirects that exceeds a limit after the change, or nil. It ignores services that
// already exceeded a limit before the change.
func newOverreach(after overlaySet, mesh bool) *overreach {
	before := after.Set
	if !slices.Contains(ChainKinds(), after.kind) ||
		(!after.entry.leadsOn() && !before.Get(after.kind, after.name).leadsOn() && !before.Get(KindServiceResolver, after.name).leadsOn()) {
		return nil
	}
	for _, service := range append([]string{after.name}, leading(reaching(before, after.name))...) {
		if o := overreachOf(after, service, mesh); o != nil && overreachOf(before, service, mesh) == nil {
			return o
		}
	}
	return nil
}

// AdmitNesting rejects a write that would make any service's DNS lookups exceed a limit on splits or redirects. Services that
// already exceed a limit are ignored, so their entries can be rewritten. A deletion (put is nil) gets only a warning. Mesh-only
// chains such as service-splitters also get only a warning, because Consul does not limit them.
func AdmitNesting(s Set, kind, name string, put *Entry, shows func(service string) bool) (warnings warning.List, err error) {
	text := func(o *overreach) string {
		if slices.ContainsFunc(o.services, func(service string) bool { return !shows(service) }) {
			return o.limit + ", and a lookup would end early on its way through services that the token may not all read"
		}
		return o.String()
	}
	const remedy = "%s %.100q: %s; lead to the last service more directly"
	after := overlaySet{s, kind, name, put}
	if o := newOverreach(after, false); o != nil && put != nil {
		return nil, refuse(nil, remedy, kind, name, text(o))
	} else if o != nil {
		warnings.Addf(remedy, kind, name, "without it, "+text(o))
	} else if o := newOverreach(after, true); o != nil {
		warnings.Addf(remedy, kind, name, "in the mesh, "+text(o))
	}
	return warnings, nil
}
