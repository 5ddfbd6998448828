package routing

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
)

// MaxRoutes is how many domains systemd-resolved accepts for a link.
const MaxRoutes = 256

// Routes returns the routing domains for the agent's link, and at most one problem for each zone. domain is always routed.
// others contains the search and routing domains of the machine's other links.
//
// systemd-resolved sends a query to the link with the longest matching domain. If several links tie, it asks all of them and
// takes the first positive answer. A zone is therefore routed as a whole, with two exceptions:
//
//   - A zone that falls through is mostly public, and must resolve while the agent is stopped. Only its records' names are routed.
//   - If another link has a domain within the zone, that link would win or tie. The records' names below that domain are routed
//     too, because they are longer.
//
// For example, the zone example.org has the record www.example.org, and DHCP gives the search domain example.org. The routes are
// example.org and www.example.org.
func Routes(domain string, l Listing, others []string) ([]string, condition.List) {
	t := &table{routes: map[string]bool{domain: true}, others: map[string]bool{}, problems: map[string]condition.Condition{}}
	for _, name := range others {
		t.others[name] = true
	}
	zones := slices.Clone(l.Zones[:min(len(l.Zones), maxZones)])
	slices.SortStableFunc(zones, func(a, b Zone) int { return shorterFirst(a.Name, b.Name) })
	for _, name := range append([]string{domain}, l.Domains[:min(len(l.Domains), 2)]...) {
		t.route(name, name)
		t.routeNames(Zone{Name: name}, others) // another link may have a search domain such as service.consul
	}
	for _, z := range zones {
		if !z.FallThrough {
			t.route(z.Name, z.Name)
		}
	}
	for _, z := range zones {
		t.routeNames(z, others)
	}
	var routes []string
	for name := range t.routes {
		routes = append(routes, name)
	}
	var problems condition.List
	for _, p := range t.problems {
		problems = append(problems, p)
	}
	slices.Sort(routes)
	slices.SortFunc(problems, func(a, b condition.Condition) int { return slices.Compare(a.Subjects, b.Subjects) })
	return routes, problems
}

type table struct {
	routes, others map[string]bool
	problems       map[string]condition.Condition
}

// routeNames adds the routes for single names of a zone.
func (t *table) routeNames(z Zone, others []string) {
	if !ValidName(z.Name) {
		t.route(z.Name, z.Name) // records the problem
		return
	}
	whole := !z.FallThrough || t.exclusive(z.Name)
	for _, other := range others {
		if whole && dnszone.Within(other+".", z.Name+".") {
			t.route(z.Name, other)
			if !z.Complete {
				t.shared(z.Name, other)
			}
		}
	}
	if !whole && !z.Complete {
		t.report(condition.ZoneTooLargeToRoute, z.Name,
			"it falls through, so each of its names needs a route, and the agent has listed only some of them")
	}
	names := slices.Clone(z.Names[:min(len(z.Names), MaxRoutes)])
	slices.SortStableFunc(names, shorterFirst)
	for _, name := range names {
		switch {
		case t.exclusive(name), !dnszone.Within(name+".", z.Name+"."):
		case name == z.Name && !whole:
			t.report(condition.ZoneApexUnrouted, z.Name,
				"it falls through, and a route for the records at its own name would capture all its public names")
		default:
			t.route(z.Name, name)
			if t.others[name] {
				t.shared(z.Name, name)
			}
		}
	}
}

// route adds a route for a name of a zone, unless the name is already routed exclusively to the agent.
func (t *table) route(zone, name string) {
	switch {
	case !ValidName(name):
		t.report(condition.NameUnroutable, fmt.Sprintf("%.100s", zone),
			fmt.Sprintf("%.100q is not a host name", name))
	case t.routes[name], t.exclusive(name):
	case len(t.routes) == MaxRoutes:
		t.report(condition.TooManyRoutes, zone,
			fmt.Sprintf("systemd-resolved accepts only %d domains for a link", MaxRoutes))
	default:
		t.routes[name] = true
	}
}

// exclusive reports whether queries for a name go only to the agent's link.
func (t *table) exclusive(name string) bool {
	for ; name != ""; _, name, _ = strings.Cut(name, ".") {
		if t.routes[name] || t.others[name] {
			return !t.others[name]
		}
	}
	return false
}

func (t *table) shared(zone, name string) {
	t.report(condition.RouteShared, zone,
		fmt.Sprintf("another link or resolved.conf has the domain %s too, so systemd-resolved also asks the servers there", name))
}

// report keeps the first problem of a zone, but prefers a missing route to a shared one.
func (t *table) report(p condition.Problem, zone, why string) {
	text := "systemd-resolved does not send all names of the DNS zone %s to the agent, because %s"
	if p.Code == condition.RouteShared.Code {
		text = "names of the DNS zone %s may get another server's answer, because %s"
	}
	if p.Severity > t.problems[zone].Severity {
		t.problems[zone] = condition.Condition{Problem: p.About(zone), Text: fmt.Sprintf(text, zone, why)}
	}
}

func shorterFirst(a, b string) int { return cmp.Compare(len(a), len(b)) }

// ValidName reports whether a name can be a routing domain. The root name is invalid.
// The slash is allowed for the reverse zones of RFC 2317.
func ValidName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_/") != "" {
			return false
		}
	}
	return len(name) <= 253
}
