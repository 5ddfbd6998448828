package doctor

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
)

// show adds a component's conditions.
func (p *checker) show(all condition.List) { p.found = append(p.found, all...) }

// hasFound reports whether an earlier check has found the same condition.
func (p *checker) hasFound(c condition.Condition) bool {
	return slices.ContainsFunc(p.found, func(o condition.Condition) bool { return o.Code == c.Code && o.Text == c.Text })
}

// setup takes from the agent why it cannot join, or cannot be reached. Faults are listed first, because they explain most others.
func (p *checker) setup(ctx context.Context) {
	var s condition.Setup
	if !p.answers || p.get(ctx, situation.SetupPath, &s) != nil {
		return
	}
	for _, c := range slices.Backward(s.Conditions()) {
		if c.Severity.IsFault() {
			p.found = slices.Insert(p.found, 0, c)
		} else {
			p.found = append(p.found, c)
		}
	}
}

// components fetches the status of several components, each from its HTTP endpoint, and reports their conditions.
func (p *checker) components(ctx context.Context) {
	var refused []string
	for _, c := range situation.Components() {
		available := p.hasLeader || (c.Leaderless && p.answers && !p.noServer)
		if c.Source == situation.Agent || c.Source == situation.Machine {
			available = p.self != nil
		}
		if !available || c.Path == "" || c.Path == situation.SetupPath {
			continue
		}
		status := c.New()
		switch err := p.get(ctx, c.Path, status); {
		case command.HTTPStatus(err) == http.StatusForbidden:
			refused = append(refused, c.What)
		case command.HTTPStatus(err) == http.StatusNotFound: // the agent's release lacks the component
		case err != nil && c.Source == situation.Agent:
			p.found.Add(condition.AgentError, "could not check %s: %v", c.What, err)
		case err == nil:
			// p.upstreams checks this machine's upstreams. "consul status" reports the servers' upstreams.
			p.show(slices.DeleteFunc(status.Conditions(), func(c condition.Condition) bool { return c.Topic == "upstreams" || p.hasFound(c) }))
		}
	}
	if len(refused) > 0 {
		p.found.Add(condition.RightMissing.With("operator:read"),
			"not checked, because the token lacks the rights: %s", strings.Join(refused, ", "))
	}
}

// situation takes from the agent's own report what concerns the servers, and the worst cause of a failure of many services or nodes.
// Single failures are left to "consul status".
func (p *checker) situation(ctx context.Context) {
	var r situation.Report
	if !p.answers || p.noServer || p.get(ctx, situation.Path, &r) != nil {
		return
	}
	if r.Servers.Leader {
		p.show(r.Servers.Conditions(p.enrolled, ""))
	}
	for _, shared := range []condition.Problem{
		condition.ServerDiskFails, condition.ServerMissing, condition.ServerExpired, condition.ServersWithoutData,
		condition.SurvivorAwaited, condition.HubLost,
	} {
		if i := slices.IndexFunc(r.Findings, func(f situation.Finding) bool { return f.Code == shared.Code }); i >= 0 && !p.found.Has(shared) {
			p.found.Add(shared.Detailed(r.Findings[i].Next), "%s", r.Findings[i].Text)
		}
	}
	if i := slices.IndexFunc(r.Findings, func(f situation.Finding) bool { return f.Mass }); i >= 0 && p.hasLeader {
		f := r.Findings[i]
		p.found.Add(condition.Lookup(f.Code, condition.ManyChecksFail).Detailed(f.Next), "a mass failure affects %s: %s", f.Subject, f.Text)
	}
}
