package explain

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// steeringFacts returns output rows for the traffic policy, the client's locality and the drains.
func steeringFacts(e *explanation) (rows [][]string) {
	a := e.Steering
	if a == nil {
		return nil
	}
	if p := a.Policy; p != nil {
		text := describePolicy(p)
		if e.Kind == "query" && len(p.Split)+len(p.Failover) > 0 {
			text += "; a prepared query ignores Split and keeps its own Failover"
		}
		rows = append(rows, []string{"Policy", text})
		if p.Prefer != "" && len(a.Legs) > 0 {
			at := a.Client.Locality
			rows = append(rows, []string{"Client", fmt.Sprintf("node %s, availability zone %s, region %s",
				cmp.Or(a.Client.Node, "none"), cmp.Or(at.Zone, "none"), cmp.Or(at.Region, "none"))})
		}
	}
	if to := a.Redirect; to != nil {
		rows = append(rows, []string{"Redirect", "to " + targetName(cmp.Or(to.Service, e.Label), to.Subset, to.Datacenter)})
	}
	for _, d := range a.Drains {
		text := fmt.Sprintf("%s: %s (%s) until %s", d.ID, d.Selection(), d.Datacenter, d.Until.UTC().Format(time.RFC3339))
		if d.Reason != "" {
			text += ": " + d.Reason
		}
		rows = append(rows, []string{"Drain", text})
	}
	rows = append(rows, []string{"Resort", a.Resort})
	if a.Policy != nil && a.Policy.Sticky && e.Type != "SRV" {
		for _, i := range e.Instances {
			if i.Given && i.Share > 0 {
				rows = append(rows, []string{"Sticky", fmt.Sprintf("this client gets %s on %s in %s", i.ID, i.Node, i.Datacenter)})
			}
		}
	}
	return rows
}

// describePolicy lists the fields of a traffic policy that are in effect. It omits the details of a split, which printShares shows.
func describePolicy(p *catalog.Policy) string {
	var fields []string
	add := func(set bool, format string, args ...any) {
		if set {
			fields = append(fields, fmt.Sprintf(format, args...))
		}
	}
	add(p.Weighted, "Weighted")
	add(p.Answers > 0, "Answers=%d", p.Answers)
	add(p.Prefer != "", "Prefer=%s", p.Prefer)
	add(len(p.Failover) > 0, "Failover=%s", strings.Join(p.Failover, ","))
	add(p.Own && p.DefaultFailover, `(from "*")`)
	add(p.Everywhere, "Everywhere")
	add(p.SpillBelow > 0, "SpillBelow=%d", p.SpillBelow)
	add(p.MinHealthy > 0, "MinHealthy=%d", p.MinHealthy)
	add(len(p.Split) > 0, "Split")
	add(p.Sticky, "Sticky")
	add(p.Warmup > 0, "Warmup=%s", p.Warmup)
	add(p.LastResort != "", "LastResort=%s", p.LastResort)
	add(p.LastResortBelow > 0, "LastResortBelow=%d", p.LastResortBelow)
	add(p.MaxStale > 0, "MaxStale=%s", p.MaxStale)
	add(!p.Own, `(all from "*")`)
	return strings.Join(fields, " ")
}

// printShares prints how a name's traffic is divided among the parts of a split (legs), the locality levels and the instances.
func printShares(c *command.Command, e *explanation) {
	legs := [][]string{{"Leg", "Weight", "Share", "Reason"}}
	levels := [][]string{{"Leg", "Target", "Data", "Distance", "Healthy", "Serves", "Share", "Reason"}}
	for n, leg := range e.Steering.Legs {
		number := strconv.Itoa(n + 1)
		legs = append(legs, []string{number, percent(leg.Weight), percent(leg.Share), leg.Why})
		for _, t := range leg.Targets {
			levels = append(levels, levelRows(number, &t)...)
		}
	}
	if len(e.Steering.Legs) > 1 {
		c.Say("")
		c.Table(legs)
	} else {
		for n := range levels {
			levels[n] = levels[n][1:]
		}
	}
	c.Say("")
	c.Table(levels)
	c.Say("Lookups try the shortest distance first. A row serves a part of the lookups that reach it, and passes on the rest.")
	if len(e.Instances) == 0 {
		return
	}
	table := [][]string{{"Given", "Share", "Datacenter", "Availability zone", "Node", "ID", "Address", "Distance", "Reason"}}
	for _, i := range e.Instances {
		share := "-"
		if i.Share > 0 {
			share = percent(i.Share)
		}
		table = append(table, []string{yesOrNo(i.Given), share, cmp.Or(i.Datacenter, e.Datacenter), cmp.Or(i.Zone, "-"), i.Node, i.ID,
			net.JoinHostPort(i.Address, strconv.Itoa(i.Port)), cmp.Or(i.Level, "-"), i.Reason})
	}
	c.Say("")
	c.Table(table)
}

// levelRows returns a table row for each locality level of a target. Only the first row shows the target's name.
func levelRows(leg string, t *steer.TargetAccount) (rows [][]string) {
	name, state, why := targetName(t.Service, t.Subset, t.Datacenter), freshness(t.State), t.Why
	if len(t.Levels) == 0 {
		return [][]string{{leg, name, state, "-", strconv.Itoa(t.Healthy), "-", percent(0), why}}
	}
	for _, l := range t.Levels {
		rows = append(rows, []string{leg, name, state, l.Place, fmt.Sprintf("%d of %d", l.Healthy, l.Counted),
			percent(l.Keeps), percent(l.Share), why})
		leg, name, state, why = "", "", "", ""
	}
	return rows
}

func targetName(service, subset, datacenter string) string {
	if subset != "" {
		service += " (subset " + subset + ")"
	}
	if datacenter != "" {
		service += " in " + datacenter
	}
	return strings.TrimSpace(service)
}

// percent formats a fraction as a percentage with at most one decimal. A non-zero fraction is never shown as 0%.
func percent(part float64) string {
	if part > 0 && part < 0.0005 {
		return "<0.1%"
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*part), ".0") + "%"
}
