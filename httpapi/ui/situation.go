package ui

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/httpapi/situation"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
)

// scene holds the data from which the overview page's headline and tiles are built.
type scene struct {
	call *call
	*federation
	*overviewData
	drains      []*catalog.Drain
	knowsDrains bool
}

// finding is a plain-language status message on the overview page.
type finding struct{ State, Title, Text, Link, Action string }

// tile is one box in the row of key figures on the overview page.
type tile struct{ State, Label, Value, Text, Link string }

// listing formats names as in "a, b and 3 more".
func listing(names summary.Names) string {
	list := shorten(strings.Join(names.First, ", "), shortText)
	if names.More() > 0 {
		list += " and " + text(names.More()) + " more"
	}
	return list
}

// elsewhere returns the names of the other datacenters that match.
func (s *scene) elsewhere(match func(*site) bool) summary.Names {
	var names []string
	for _, dc := range s.Sites {
		if !dc.Here && match(dc) {
			names = append(names, dc.Name)
		}
	}
	return few(names)
}

// findings returns the current problems and drains, worst first. If there are none, it returns a single finding that reports no
// failures.
func (s *scene) findings() (all []finding) {
	to := func(section string) string { return s.call.link(s.call.dc, section) }
	here, services := shorten(s.call.dc, shortText), cmp.Or(s.Hub.Services, new(serviceCounts))
	all = s.call.reported(s.report)
	// The page asks the other datacenters too, so it knows more about them than the report does.
	if lost := s.elsewhere(func(dc *site) bool { return dc.State == broken && !dc.NoQuorum() }); lost.Count > 0 {
		all = append(all, finding{broken, situation.Naming("datacenter", lost, "is lost", "are lost"),
			"There are no current names from " + listing(lost) + ". Failover goes to other datacenters.", to("datacenters"), "See the links"})
	}
	if lost := s.elsewhere(func(dc *site) bool { return dc.NoQuorum() }); lost.Count > 0 {
		all = append(all, finding{broken, "Quorum is lost in " + listing(lost), "There is no leader, so all writes fail there.",
			s.call.link(lost.First[0], "servers"), "How to recover"})
	}
	if n := services.Down; n.Count > 0 {
		f := s.about(broken, n, "is down", "are down", "In "+here+", there is no healthy instance of ")
		if from := s.report.Failover(n); from != "" {
			f.State = degraded
			f.Title += " here, answered from " + shorten(from, shortText)
			f.Text = "Clients get healthy instances by failover. " + f.Text
		}
		all, s.DownTitle = append(all, f), f.Title
	}
	if n := services.Degraded; n.Count > 0 {
		all = append(all, s.about(degraded, n, "is degraded", "are degraded", "Some checks fail or warn for "))
	}
	if len(all) == 0 && slices.ContainsFunc(s.Groups, func(g *summary.Group) bool { return g.State != planned }) {
		all = append(all, finding{degraded, "A check fails", "The failing checks are listed below.", to("nodes"), "See the nodes"})
	}
	if there := s.elsewhere(func(dc *site) bool { return dc.Services != nil && dc.Services.Down.Count > 0 }); there.Count > 0 {
		all = append(all, finding{degraded, "Services are down in " + listing(there), "They have no healthy instance there.",
			s.call.link(there.First[0], "overview"), "See the failing checks"})
	}
	if len(s.drains) > 0 {
		what := shorten(drainTitle(s.drains[0].Selection()), shortText)
		f := finding{planned, strings.ToUpper(what[:1]) + what[1:] + " is drained",
			"This is planned. Lookups go to other instances until the drain ends.", to("drains"), "See the drains"}
		if len(s.drains) > 1 {
			f.Title = text(len(s.drains)) + " drains are active"
		} else if len(s.drains[0].NodeMeta) > 0 {
			f.Title = "Drained: " + what
		}
		all = append(all, f)
	}
	seen := map[string]bool{}
	all = slices.DeleteFunc(all, func(f finding) bool {
		repeated := seen[f.Title]
		seen[f.Title] = true
		return repeated
	})
	slices.SortStableFunc(all, func(a, b finding) int { return rankOf(a.State) - rankOf(b.State) })
	switch {
	case len(all) > 0:
		return all
	case s.NeedsLogin:
		return []finding{{State: unknown, Title: "Services and nodes are hidden",
			Text: "Without a token, this page cannot tell whether they are healthy."}}
	case s.Partial:
		return []finding{{State: unknown, Title: "Not everything could be checked", Text: "No check that your token may read fails."}}
	case s.report.State != situation.Healthy:
		return []finding{{State: unknown, Title: "Not everything could be checked", Text: sentence(s.report.Findings[0].Text)}}
	case len(s.Groups) > 0:
		return []finding{{State: healthy, Title: "All is well", Text: "Nothing fails in " + here + ". Some maintenance is going on."}}
	}
	return []finding{{State: healthy, Title: "All is well", Text: "Every check in " + here + " passes."}}
}

// about returns a finding about services.
func (s *scene) about(state string, n summary.Names, one, many, why string) finding {
	f := finding{state, situation.Naming("service", n, one, many), why + listing(n) + ".", s.call.link(s.call.dc, "services"), "See the services"}
	if n.Count == 1 && len(n.First) == 1 {
		f.Link, f.Action = s.call.link(s.call.dc, "services", n.First[0]), "See the service"
	}
	return f
}

// tiles returns the key figures of the overview page. Their order is fixed, so that a reader finds each in its usual place.
func (s *scene) tiles() []tile {
	to := func(section string) string { return s.call.link(s.call.dc, section) }
	voters, dead := s.report.Servers.Voters, s.report.Servers.Dead
	quorum := tile{healthy, "Quorum", "OK", "needs " + text(voters/2+1) + " of " + count(voters, "server"), to("servers")}
	switch {
	case s.Hub.NoQuorum():
		quorum.State, quorum.Value, quorum.Text = broken, "Lost", "writes fail"
		if len(dead) > 0 {
			quorum.Text = text(len(dead)) + " of " + count(voters, "server") + " down"
		}
	case voters == 0:
		quorum.State, quorum.Value, quorum.Text = unknown, "–", "not known"
	case s.Hub.Members != nil:
		quorum.Value = text(voters-len(dead)) + " of " + text(voters) + " up"
		quorum.Text = "can lose " + count(s.Hub.Tolerance, "server")
		if s.Hub.Tolerance == 0 {
			quorum.State, quorum.Text = degraded, "no spare server"
		}
		if len(dead) > 0 {
			quorum.State = degraded
		}
	}

	sites := tile{healthy, "Datacenters", text(len(s.Sites)), "all reachable", to("datacenters")}
	if lost := s.elsewhere(func(dc *site) bool { return dc.State == broken }); lost.Count > 0 {
		sites.State, sites.Value, sites.Text = broken, text(lost.Count)+" lost", listing(lost)
	} else if len(s.Problems) > 0 {
		sites.State, sites.Text = degraded, count(len(s.Problems), "problem")
	} else if slow := s.elsewhere(func(dc *site) bool { return dc.State == degraded }); slow.Count > 0 {
		sites.State, sites.Text = degraded, text(slow.Count)+" unstable"
	} else if s.elsewhere(func(dc *site) bool { return dc.State == "" }).Count > 0 {
		sites.State, sites.Text = unknown, "not all were asked"
	}

	services := tile{unknown, "Services", "–", "not known", to("services")}
	switch n := s.Hub.Services; {
	case n == nil:
	case n.Hidden:
		services.Text = "not visible to you"
	case n.Down.Count > 0:
		services.State, services.Value, services.Text = broken, text(n.Down.Count)+" down", "of "+text(n.All)
		if n.FailedOver {
			services.State, services.Value = degraded, text(n.Down.Count)+" in failover"
		}
		if n.Degraded.Count > 0 {
			services.Text += "; " + text(n.Degraded.Count) + " degraded"
		}
	case n.Degraded.Count > 0:
		services.State, services.Value, services.Text = degraded, text(n.Degraded.Count)+" degraded", "of "+text(n.All)+"; none down"
	case s.Hub.State == broken:
		services.Value, services.Text = text(n.All), "last known state"
	case s.Partial:
		services.Value, services.Text = text(n.All), "that you may read"
	case n.Maintenance > 0:
		services.State, services.Value, services.Text = healthy, text(n.All), text(n.Maintenance)+" with maintenance"
	default:
		services.State, services.Value, services.Text = healthy, text(n.All), "all healthy"
	}

	drains := tile{unknown, "Drains", "0", "none active", to("drains")}
	if !s.knowsDrains {
		drains.Value, drains.Text = "–", "not known"
	} else if n := len(s.drains); n > 0 {
		drains.State, drains.Value, drains.Text = planned, text(n)+" active", shorten(drainTitle(s.drains[0].Selection()), shortText)
	}

	queries := tile{unknown, "DNS queries", s.call.queryRate(), "a second, this agent", to("dns")}
	if queries.Value == "" {
		queries.Value, queries.Text = "–", "not known"
	}
	return []tile{quorum, sites, services, drains, queries}
}
