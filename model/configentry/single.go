package configentry

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// MetaSingle is a Meta key of traffic policies. It lists the tags that at most one healthy instance in the federation may have, such as
// "primary". It changes no answer.
const MetaSingle = "single"

const maxSingleTags = 4

func (e *Entry) listedSingles() (tags []string) {
	for tag := range strings.SplitSeq(e.Meta[MetaSingle], ",") {
		if tag = catalog.Fold(strings.TrimSpace(tag)); tag != "" && !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// SingleTags returns the folded tags in MetaSingle. e may be nil.
func (e *Entry) SingleTags() []string {
	if e == nil || e.Kind != KindTrafficPolicy || e.Name == catalog.AllServices {
		return nil
	}
	tags := e.listedSingles()
	return tags[:min(len(tags), maxSingleTags)] // release 0.8.0 stores any number
}

func (e *Entry) checkSingle() error {
	switch tags := e.listedSingles(); {
	case len(tags) > 0 && e.Name == catalog.AllServices:
		return fault.Newf(fault.Invalid, `Meta.single cannot be set in the policy "*": set it in the policy of each such service`)
	case len(tags) > maxSingleTags:
		return fault.Newf(fault.Invalid, "Meta.single has %d tags: list at most %d", len(tags), maxSingleTags)
	case slices.ContainsFunc(tags, func(tag string) bool { return strings.ContainsAny(tag, " \t") }):
		return fault.Newf(fault.Invalid, "Meta.single is %.64q: separate the tags by commas", e.Meta[MetaSingle])
	}
	return nil
}

const oneWriterGuide = "see docs/guides/one-writer.md"

// single warns if a name with a single tag can move to another datacenter without an operator. That concerns the entry's own service,
// the service to which it redirects, and the redirects to its service.
func (w *inspector) single(s Surroundings) {
	name := w.entry.Name
	if tags := s.Entries.Get(KindTrafficPolicy, name).SingleTags(); len(tags) > 0 {
		const moves = "%s.%s can move between datacenters by itself, because %s; " + oneWriterGuide
		policy := valueOf(PolicyOf(s.Entries.Get, name))
		spreads := (len(policy.Failover) > 0 && !policy.DefaultFailover) || len(policy.Split) > 0
		if spreads && !s.Pinned(name) {
			w.addf(moves, tags[0], name, "its policy has a Failover or a Split, and no record or redirect names one datacenter for its writers")
		}
		_, resolver := resolverOf(s.Entries, name)
		for _, targets := range resolver.Failover {
			if slices.ContainsFunc(targets, func(t catalog.Target) bool { return t.Datacenter != "" }) {
				w.addf(moves, tags[0], name, "its service-resolver has a Failover to another datacenter, which also applies to a pinned name")
				break
			}
		}
	}
	for e := range s.Entries.List(KindServiceResolver) {
		to := valueOf(e.Names()).Redirect
		if to == nil || s.hides(e.Name) {
			continue
		}
		target := cmp.Or(to.Service, e.Name)
		concerned := catalog.EqualFold(e.Name, name) || catalog.EqualFold(target, name)
		if !concerned || catalog.EqualFold(target, e.Name) || s.hides(target) {
			continue
		}
		tags := s.Entries.Get(KindTrafficPolicy, target).SingleTags()
		inherits := s.Entries.Get(KindTrafficPolicy, e.Name).policy().Failover == nil && len(valueOf(PolicyOf(s.Entries.Get, target)).Failover) > 0
		if len(tags) > 0 && inherits {
			w.addf("%s.%s can move between datacenters by itself, because the redirect of %.64q inherits its failover; "+
				"give that service a traffic-policy with Failover = [] and MaxStale; "+oneWriterGuide, tags[0], target, e.Name)
		}
	}
}
