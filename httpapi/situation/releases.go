package situation

import (
	"context"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/version"
	"consul.internal/model/condition"
)

// noteUnsupported mentions the live members of the local pool whose release is too old for this one.
func (r *reportBuilder) noteUnsupported(context.Context) {
	if !r.mayAsk(Agent) {
		return
	}
	var old []string
	for _, m := range r.Members(false) {
		if version.IsUnsupported(m.Tags["build"]) && m.Status == memberAlive && r.reads(acl.Node, m.Name) {
			old = append(old, m.Name)
		}
	}
	if slices.Sort(old); len(old) > 0 {
		r.add(Finding{problem: condition.AgentUnsupported,
			Text: "these agents run a release before " + version.Oldest + ", which " + version.Release + " does not support: " + phrase(old)})
	}
}
