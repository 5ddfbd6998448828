package situation

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"consul.internal/acl"
	"consul.internal/dnsserver/authdns"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// readDetail describes the service with the requested name or, if there is none, the node.
func (r *reportBuilder) readDetail(ctx context.Context) {
	d := &Detail{Name: r.Name}
	r.report.Detail = d
	if r.who == nil {
		return
	}
	if r.report.Servers.Reached {
		var err error
		if !r.nodeOnly {
			err = r.readService(ctx, d)
		}
		if err == nil && d.Verdict == "" {
			err = r.readNode(ctx, d)
		}
		if err != nil {
			r.unchecked(TopicChecks, r.Name, err)
			return
		}
	}
	order := []catalog.Status{catalog.Critical, catalog.Warning, catalog.Maintenance, catalog.Passing}
	slices.SortStableFunc(d.Instances, func(a, b Instance) int { return slices.Index(order, a.Status) - slices.Index(order, b.Status) })
	switch {
	case d.Node && r.nodeOnly:
	case d.Node:
		r.readRemovedNamesake(ctx)
	case r.nodeOnly:
		r.add(Finding{problem: condition.NodeUnknown, Subject: r.Name, Text: "no node of this name is visible in " + r.Datacenter})
	default:
		r.readAnswers(ctx, d)
	}
	if r.narrowName != "" {
		r.add(Finding{problem: condition.NameNarrowed.With(r.narrowName), Subject: r.Name,
			Text: "only the whole service was checked, but the DNS name selects some of its instances"})
	}
}

// fromDNSName returns the question for the service or node that q.Name refers to, if that is one of the agent's DNS names.
func (rd *Reader) fromDNSName(q Question) Question {
	if rd.ParseName == nil || !strings.Contains(q.Name, ".") {
		return q
	}
	n := rd.ParseName(q.Name)
	if !slices.Contains([]authdns.Kind{authdns.Service, authdns.Mesh, authdns.Node}, n.Kind) || n.Label == "" {
		return q
	}
	if n.Tag+n.ID+n.PortName+n.Instance != "" {
		q.narrowName = q.Name
	}
	q.Name, q.Datacenter, q.nodeOnly = n.Label, cmp.Or(n.Datacenter, q.Datacenter), n.Kind == authdns.Node
	return q
}

func (r *reportBuilder) readService(ctx context.Context, d *Detail) error {
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: r.stale(), Service: r.Name})
	if err != nil || len(out.Instances) == 0 {
		return err
	}
	mesh, err := rpc.Call(ctx, r.Caller, rpc.HealthService, &rpc.ServiceRequest{ReadOptions: r.stale(), Service: r.Name, Connect: true})
	if err != nil {
		return err
	}
	row := summary.Service(r.Name, out.Instances).Row
	for _, i := range out.Instances {
		d.Instances = append(d.Instances, instanceOf(i))
	}
	for _, i := range mesh.Instances {
		if i.Service.Proxy.DestinationServiceName != "" {
			row.Sidecars.Add(summary.OfInstance(i))
			d.Instances = append(d.Instances, instanceOf(i))
		}
	}
	r.noteDrains(ctx, func(d *catalog.Drain) bool { return d.Affects(r.Name) && slices.ContainsFunc(out.Instances, d.Covers) })
	switch d.Verdict = row.Verdict(); d.Verdict {
	case summary.Down:
		r.readImpacts(ctx, []string{r.Name})
		text := r.withImpact(summary.Few([]string{r.Name}), "no instance is healthy")
		r.add(Finding{problem: r.besideFailover(condition.ServiceDown, r.Name), Subject: r.Name, Text: text})
	case summary.Degraded:
		r.add(Finding{problem: condition.ServiceDegraded, Subject: r.Name, Text: "some checks fail or warn"})
		r.readThresholds(ctx, []string{r.Name})
	}
	return nil
}

func (r *reportBuilder) readNode(ctx context.Context, d *Detail) error {
	in := &rpc.NodeRequest{ReadOptions: r.stale(), Node: r.Name}
	node, err := rpc.Call(ctx, r.Caller, rpc.CatalogNode, in)
	if err != nil || node.Node == nil {
		return err
	}
	health, err := rpc.Call(ctx, r.Caller, rpc.HealthNode, in)
	if err != nil {
		return err
	}
	checks := map[string][]*catalog.Check{}
	for _, c := range health.Checks {
		checks[c.ServiceID] = append(checks[c.ServiceID], c)
	}
	for _, s := range node.Services {
		i := &catalog.Instance{Node: node.Node, Service: s, Checks: slices.Concat(checks[""], checks[s.ID])}
		d.Instances = append(d.Instances, instanceOf(i))
	}
	r.noteDrains(ctx, func(d *catalog.Drain) bool { return d.Touches(node.Node, node.Services) })
	row := summary.Node(node.Node, health.Checks)
	d.Node, d.Verdict = true, summary.VerdictOf(row.State())
	text := worstOutput(checks[""])
	if d.Verdict == summary.Healthy && row.Failing.Count+row.Health.Warning > 0 {
		d.Verdict, text = summary.Degraded, "checks of its services fail or warn"
	}
	if severity, fails := map[summary.Verdict]condition.Severity{summary.Down: condition.Down, summary.Degraded: condition.Degraded}[d.Verdict]; fails {
		r.add(Finding{problem: condition.NodeUnhealthy.As(severity), Subject: r.Name, Text: text})
	}
	return nil
}

// noteDrains adds the active drains that apply to the service or node.
func (r *reportBuilder) noteDrains(ctx context.Context, applies func(*catalog.Drain) bool) {
	if !r.reads(acl.Operator, "") {
		return // readToken has reported that
	}
	out, err := rpc.Call(ctx, r.Caller, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: r.stale()})
	if err != nil {
		r.unchecked(condition.DrainActive.Topic, "the drains", err)
		return
	}
	for _, d := range out.Drains {
		if applies(d) {
			found := d.Conditions()[0]
			r.add(NewFinding(found.Problem, "", found.Text+", unless a name has no other healthy instance"))
		}
	}
}

// readRemovedNamesake reports a removed service that had the same name as the node. While that service existed, the same query
// showed the service instead.
func (r *reportBuilder) readRemovedNamesake(ctx context.Context) {
	removal := r.RemovedName(ctx, r.target, r.Name, "")
	if removal == "" {
		return
	}
	f := Finding{problem: condition.NameRemoved, Subject: r.Name, Text: removal}
	if s := r.Survey(ctx, steered.SurveyRequest{Service: r.Name, Token: r.target.Token, Datacenter: r.Datacenter}); len(s.Used) > 0 {
		f.problem, f.Text = f.problem.As(condition.Advice), removal+", but its name still has an answer"
	}
	r.add(f)
}

// readAnswers finds what the service's name resolves to. It uses the agent's views, so it works without servers.
func (r *reportBuilder) readAnswers(ctx context.Context, d *Detail) {
	s := r.Survey(ctx, steered.SurveyRequest{Service: r.Name, Token: r.target.Token, Datacenter: r.Datacenter})
	d.Answers = map[string]int{}
	for _, t := range s.Used {
		d.Answers[t.Datacenter] += len(t.Instances)
	}
	f := Finding{problem: condition.NameUnanswered, Subject: r.Name, Text: "its name has no answer"}
	if len(s.Used) > 0 || d.Verdict == summary.Down {
		return
	}
	var refusal, remedy string
	if d.Verdict == "" && r.report.Servers.Leader {
		refusal, remedy = r.RefusedService(ctx, r.who, r.Datacenter, r.Name)
	}
	var removal string
	if d.Verdict == "" && r.report.Servers.Reached {
		removal = r.RemovedName(ctx, r.target, r.Name, r.Name)
	}
	switch {
	case refusal != "":
		d.Verdict = summary.Down
		f.problem = condition.AgentTokenInsufficient.As(condition.Down).Under(TopicChecks).Detailed(remedy)
		f.Text = "this agent has the service, but may not register it: " + refusal
	case removal != "":
		f.problem, f.Text = condition.NameRemoved, removal
	case len(d.Instances) > 0 && !slices.ContainsFunc(d.Instances, func(i Instance) bool { return i.Status != catalog.Maintenance }):
		f.problem, f.Text = condition.NodeInMaintenance.Under(TopicPolicy), f.Text+", because all instances are in maintenance"
	case s.Doubt != nil:
		f.Text += ": " + s.Doubt.Error()
	case d.Verdict == "" && !r.reads(acl.Service, r.Name):
		f.problem, f.Text = condition.TokenInsufficient.Under(TopicPolicy), "the token lacks the right to read a service of this name"
	case d.Verdict == "" && strings.Contains(r.Name, "."):
		f.problem, f.Text = condition.NameNotAService.With(r.Name), "no service or node of this name is visible in "+r.Datacenter
	case d.Verdict == "":
		f.problem, f.Text = condition.NameUnknown, "no service or node of this name is visible in "+r.Datacenter+
			", and no traffic policy sends its lookups elsewhere"
	default:
		d.Verdict = summary.Down
	}
	r.add(f)
}

func instanceOf(i *catalog.Instance) Instance {
	address := net.JoinHostPort(cmp.Or(i.Service.Address, i.Node.Address), strconv.Itoa(i.Service.Port))
	return Instance{Node: i.Node.Name, ID: i.Service.ID, Address: address, Status: summary.OfInstance(i), Output: worstOutput(i.Checks)}
}

func worstOutput(checks []*catalog.Check) string {
	for _, status := range []catalog.Status{catalog.Critical, catalog.Warning} {
		for _, c := range checks {
			if c.Status == status {
				return outputOf(c, cmp.Or(c.Output, c.Notes))
			}
		}
	}
	return ""
}
