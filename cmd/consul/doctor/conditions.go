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

// show converts a component's conditions to findings.
func (p *checker) show(all condition.List) {
	for _, c := range all {
		level := OK
		if c.Severity.IsFault() {
			level = Fault
		} else if c.Severity == condition.Advice {
			level = Advice
		}
		p.found = append(p.found, Finding{c.Topic, level, c.Text, c.Remedy})
	}
}

// components fetches the status of several components, each from its HTTP endpoint, and reports their conditions.
func (p *checker) components(ctx context.Context) {
	var refused []string
	for _, c := range situation.Components() {
		available := p.hasLeader
		if c.Source == situation.Agent {
			available = p.self != nil
		}
		if !available || c.Path == "" {
			continue
		}
		status := c.New()
		switch err := p.get(ctx, c.Path, status); {
		case command.HTTPStatus(err) == http.StatusForbidden:
			refused = append(refused, c.What)
		case command.HTTPStatus(err) == http.StatusNotFound: // the agent's release lacks the component
		case err != nil && c.Source == situation.Agent:
			p.fault("agent", "run consul doctor again, and read the agent's log", "could not check %s: %v", c.What, err)
		case err == nil:
			// p.upstreams checks this machine's upstreams. "consul status" reports the servers' upstreams.
			p.show(slices.DeleteFunc(status.Conditions(), func(c condition.Condition) bool { return c.Topic == "upstreams" }))
		}
	}
	if len(refused) > 0 {
		p.advise("rights", "set a token that has operator:read; on an enrolled machine, run the command with sudo",
			"not checked, because the token lacks the rights: %s", strings.Join(refused, ", "))
	}
}

// massFailure reports the worst cause of a failure of many services or nodes. Single failures are left to "consul status".
func (p *checker) massFailure(ctx context.Context) {
	var r situation.Report
	if !p.hasLeader || p.get(ctx, situation.Path, &r) != nil {
		return
	}
	if i := slices.IndexFunc(r.Findings, func(f situation.Finding) bool { return f.Mass }); i >= 0 {
		f := r.Findings[i]
		p.fault(f.Topic, f.Next, "a mass failure affects %s: %s", f.Subject, f.Text)
	}
}
