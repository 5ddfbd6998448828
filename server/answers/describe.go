package answers

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/steer"
)

const noAnswer = "no answer"

func (r *Resolver) describe(c steer.Choice) answer {
	switch {
	case len(c.Used) == 0 && c.Err != nil:
		return answer{"no answer, unless a datacenter that could not be asked has one", nothing, c}
	case len(c.Used) == 0:
		return answer{noAnswer, nothing, c}
	}
	var texts []string
	shares := TargetShares(&c)
	for _, t := range c.Used {
		text := TargetNames(r.v, []steer.Target{t})[0]
		if r.local(t.Datacenter) && r.v.QuotesService(t.Service) { // the token may have other rights in a remote datacenter
			var nodes []string
			for _, i := range t.Instances {
				nodes = append(nodes, i.Node.Name)
			}
			if len(r.v.QuotedNodes(nodes)) > 0 {
				text += " on " + backend.SomeNodes(r.v, nodes)
			}
		}
		if len(c.Used) > 1 {
			text += fmt.Sprintf(" (%.3g %%)", 100*shares[TargetName(t)])
		}
		texts = append(texts, text)
	}
	return answer{strings.Join(texts, "; "), addresses, c}
}

// instances returns the instances that get traffic.
func (a *answer) instances() map[[3]string]bool {
	all := map[[3]string]bool{}
	for _, t := range a.choice.Used {
		for _, i := range t.Instances {
			all[[3]string{t.Datacenter, i.Node.Name, i.Service.ID}] = true
		}
	}
	return all
}

// since describes how a differs from an earlier answer. It returns "" if the two are the same.
func (a *answer) since(before *answer) string {
	switch {
	case a.text != before.text:
		return a.text
	case !maps.Equal(a.instances(), before.instances()):
		return "other instances of " + a.text
	case a.grade != nothing && !reflect.DeepEqual(a.choice.Policy.Traffic, before.choice.Policy.Traffic):
		return "the same instances, under another traffic policy"
	}
	return ""
}

// TargetShares returns each target's part of the traffic, by TargetName.
func TargetShares(c *steer.Choice) map[string]float64 {
	shares := map[string]float64{}
	for _, l := range c.Levels {
		shares[TargetName(c.Targets[l.Target])] += l.Share
	}
	return shares
}

// TargetName describes a target, such as "web in dc2".
func TargetName(t steer.Target) string {
	if t.Subset != "" {
		return t.Service + " (subset " + t.Subset + ") in " + t.Datacenter
	}
	return t.Service + " in " + t.Datacenter
}

// TargetNames returns the distinct names of the targets.
func TargetNames(v *authz.Filter, targets []steer.Target) (names []string) {
	for _, t := range targets {
		if !v.QuotesService(t.Service) {
			t.Service, t.Subset = "a service that the token may not read", ""
		}
		if name := TargetName(t); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
