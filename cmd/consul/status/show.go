package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
)

// maxSubject is the greatest width to which subjects are padded.
const maxSubject = 28

func show(c *command.Command, r *situation.Report, asJSON bool) error {
	if asJSON {
		return c.JSON(r, "  ")
	}
	if r.Detail == nil {
		c.Say("%s: %s.%s", r.Datacenter, headline(r), figures(r))
	} else {
		showDetail(c, r)
	}
	showFindings(c, r)
	if hidden := len(r.Findings) - len(r.Causes()); hidden > 0 {
		c.Say("%s", condition.Footnote(hidden))
	}
	if r.Detail == nil && r.Servers.Reached && (r.State == situation.Down || r.State == situation.Degraded) {
		c.Say("To see what has changed, run: %s", c.AsTyped("consul history -health -since=1h"))
	}
	return nil
}

func showFindings(c *command.Command, r *situation.Report) {
	var lines []situation.Line
	for _, f := range r.Causes() {
		if f.Reason == "" {
			lines = append(lines, situation.Line{State: f.State, Service: f.Subject, Text: f.Text + age(f)})
		} else {
			lines = append(append(lines, r.Lines(f.Down, f.Degraded)...), situation.Line{Text: "cause: " + f.Reason + age(f)})
		}
		lines = append(lines, situation.Line{Text: "-> " + c.AsTyped(f.Next)})
	}
	width := 0
	for _, l := range lines {
		width = min(max(width, len(l.Service)), maxSubject)
	}
	for _, l := range lines {
		c.Say("  %-9s %-*s   %s", l.State, width, l.Service, l.Text)
	}
}

func headline(r *situation.Report) string {
	var parts []string
	n := cmp.Or(r.Services, new(summary.Counts))
	if causes := r.Causes(); len(causes) > 0 && (r.State == situation.Down || r.State == situation.Degraded) {
		if title := causes[0].Title; title != "" {
			parts = append(parts, strings.ToLower(title[:1])+title[1:])
		}
	}
	one, many := "service is", "services are"
	if n.Down.Count > 0 {
		parts = append(parts, count(n.Down.Count, one, many)+" down"+answeredFrom(r, n.Down))
		one, many = "is", "are"
	}
	if n.Degraded.Count > 0 {
		parts = append(parts, count(n.Degraded.Count, one, many)+" degraded")
	}
	switch {
	case len(parts) > 0:
		return strings.Join(parts, ", ")
	case r.State == situation.Healthy && slices.ContainsFunc(r.Findings, isVanished):
		return "no check fails, but a service is gone"
	case r.State == situation.Healthy:
		return "all is well"
	case r.State == situation.Unknown:
		return "not everything could be checked"
	}
	return "a check is failing"
}

func isVanished(f situation.Finding) bool { return f.Code == condition.ServiceVanished.Code }

// answeredFrom returns the words that follow "down" if a failover covers all the services.
func answeredFrom(r *situation.Report, services summary.Names) string {
	if from := r.Failover(services); from != "" {
		return " here, answered from " + from
	}
	return ""
}

func figures(r *situation.Report) string {
	s := r.Servers
	if !s.Reached {
		return " This report shows only what the agent itself knows."
	}
	if s.Voters == 0 { // the cluster has not formed, or its servers could not be read
		return ""
	}
	text := " " + count(s.Voters, "server", "servers")
	if s.Checked {
		text = fmt.Sprintf(" %d of%s", s.Voters-len(s.Dead), text)
	}
	if r.Nodes > 0 {
		text += ", " + count(r.Nodes, "node", "nodes")
	}
	if r.Datacenters > 0 {
		text += ", " + count(r.Datacenters, "other datacenter", "other datacenters")
	}
	return text + "."
}

func showDetail(c *command.Command, r *situation.Report) {
	d := r.Detail
	kind, verdict := "service", string(d.Verdict)
	if d.Node {
		kind = "node"
	}
	if d.Verdict == summary.Planned {
		verdict = "in maintenance"
	}
	text := fmt.Sprintf("%s %s is %s%s.", kind, d.Name, verdict, answeredFrom(r, summary.Few([]string{d.Name})))
	if d.Verdict == "" {
		text = "no instance of " + d.Name + " is visible."
	}
	var targets []string
	for _, dc := range slices.Sorted(maps.Keys(d.Answers)) {
		targets = append(targets, count(d.Answers[dc], "instance", "instances")+" in "+dc)
	}
	if len(targets) > 0 {
		text += " Lookups go to " + strings.Join(targets, ", ") + "."
	}
	c.Say("%s: %s", r.Datacenter, text)
	rows := [][]string{{"Status", "Node", "Instance", "Address", "Output"}}
	for _, i := range d.Instances {
		rows = append(rows, []string{string(i.Status), i.Node, i.ID, i.Address, cmp.Or(i.Output, "-")})
	}
	if len(rows) > 1 {
		c.Table(rows)
	}
}

func age(f situation.Finding) string {
	text, d := ", for ", max(0, time.Since(f.Since))
	if f.Earlier {
		text += "at least "
	}
	switch {
	case f.Since.IsZero():
		return ""
	case d < time.Minute:
		return fmt.Sprintf("%s%d s", text, d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%s%d min", text, d/time.Minute)
	}
	return fmt.Sprintf("%s%d h", text, d/time.Hour)
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
