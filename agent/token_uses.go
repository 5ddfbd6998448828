package agent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/model/definition"
)

// TokenUses lists the token and the permission that each service and check registration needs. It
// omits maintenance checks and checks with the same token and origin as their service.
func (l *Local) TokenUses() (out []acl.TokenUse) {
	add := func(what, own string, from origin, r acl.Resource, name string) {
		l.state.mu.RLock()
		defer l.state.mu.RUnlock()
		d := acl.TokenUse{
			What: what, Secret: cmp.Or(l.state.tokenFor(own, from, false), l.state.tokens.Agent()),
			Needs: []acl.Permission{{Resource: r, Name: name, Access: acl.Write}},
		}
		if own == "" && from == fromFile {
			d.Kind = string(tokens.FileService)
		}
		out = append(out, d)
	}
	services, checks := l.state.allServices(), l.state.allChecks()
	for _, id := range slices.Sorted(maps.Keys(services)) {
		e := services[id]
		add(fmt.Sprintf("service %q", id), e.token, e.from, acl.Service, e.service.Name)
	}
	for _, id := range slices.Sorted(maps.Keys(checks)) {
		e, what := checks[id], fmt.Sprintf("check %q", id)
		switch svc, ok := services[e.check.ServiceID]; {
		case definition.IsMaintenance(id), e.from == fromAddress:
		case e.check.ServiceID == "":
			add(what, e.token, e.from, acl.Node, l.cfg.NodeName)
		case ok && (svc.token != e.token || svc.from != e.from):
			add(what, e.token, e.from, acl.Service, svc.service.Name)
		}
	}
	return out
}
