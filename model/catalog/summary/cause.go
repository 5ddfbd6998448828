package summary

import (
	"cmp"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
)

// maxNames is the maximum length of Names.First.
const maxNames = 8

// Cause is a source of failures: either one failing node check, or all of a service's failing
// checks with the same name and status.
type Cause struct {
	Check *catalog.Check // the check that has been failing longest, without its secrets
	Since history.Moment
	Nodes Names
	// Down lists the affected services whose instances are all critical; Degraded lists those that still have a usable one.
	Down, Degraded Names
}

// Affected returns the number of affected services.
func (c *Cause) Affected() int { return c.Down.Count + c.Degraded.Count }

// Names is a truncated list of names.
type Names struct {
	First []string
	Count int
}

// More returns the number of names omitted from First.
func (n Names) More() int { return n.Count - len(n.First) }

// add counts name and appends it if there is room. It skips a name that equals *last.
func (n *Names) add(name string, last *string) {
	if name == *last {
		return
	}
	*last = name
	n.Count++
	if n.Count <= maxNames {
		n.First = append(n.First, name)
	}
}

// causes returns all causes, the most severe first.
func (c Catalog) causes(since func(*catalog.Check) history.Moment) (all []*Cause) {
	type key struct {
		node, service, check string
		status               catalog.Status
	}
	type group struct {
		Cause
		lastNode, lastService string
	}
	groups := map[key]*group{}
	groupOf := func(check *catalog.Check) *group {
		k := key{service: check.ServiceName, check: check.Name, status: check.Status}
		if check.ServiceID == "" {
			k = key{node: check.Node, check: check.CheckID}
		}
		if groups[k] == nil {
			groups[k] = &group{Cause: Cause{Check: check}}
			all = append(all, &groups[k].Cause)
		}
		return groups[k]
	}
	// For instances in maintenance, report only the maintenance check. Their other checks may fail as a result, and their sidecar's
	// check always fails.
	planned := map[[2]string]bool{}
	for _, service := range c.Services {
		for _, i := range service.instances {
			if service.Health.Maintenance > 0 && i.InMaintenance() {
				planned[[2]string{i.Node.Name, i.Service.ID}] = true
			}
		}
	}
	quiet := func(check *catalog.Check) bool {
		return check.Status == catalog.Passing || (!check.IsMaintenance() && planned[[2]string{check.Node, check.ServiceID}])
	}
	for _, node := range c.Nodes {
		if node.Health.Passing == node.Health.All() {
			continue
		}
		for _, check := range node.checks {
			if quiet(check) {
				continue
			}
			g := groupOf(check)
			g.Nodes.add(node.Name, &g.lastNode)
			if since == nil {
				continue
			}
			if m := since(check); g.Since.At.IsZero() || m.At.Before(g.Since.At) {
				g.Check, g.Since = check, m
			}
		}
	}
	for _, service := range c.Services {
		if service.Health.Passing == service.Health.All() {
			continue
		}
		down := service.Health.Down()
		for _, i := range service.instances {
			for _, check := range i.Checks {
				if quiet(check) {
					continue
				}
				if g := groupOf(check); down && check.Status == catalog.Critical {
					g.Down.add(service.Name, &g.lastService)
				} else if !down {
					g.Degraded.add(service.Name, &g.lastService)
				}
			}
		}
	}
	for _, cause := range all {
		if cause.Check.Definition.HasSecrets() {
			cause.Check = cause.Check.WithoutSecrets()
		}
	}
	slices.SortStableFunc(all, (*Cause).Compare)
	return all
}

// Compare orders causes by severity: failures first, then warnings, then maintenance. Within a severity, the cause that takes down
// more services comes first.
func (c *Cause) Compare(o *Cause) int {
	severity := func(c *Cause) int {
		var h Health
		h.Add(OfCheck(c.Check))
		return h.severity()
	}
	return cmp.Or(severity(c)-severity(o), o.Down.Count-c.Down.Count, o.Affected()-c.Affected())
}
