package steered

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/view/resolve"
	"go.uber.org/zap"
)

// The clients of the steered port believe that they read one service of one datacenter. They key instances by node and ID, and
// Traefik reads tags as routes. This file rewrites the instances of other services and datacenters to fit that belief.

// weightTag ends the tag with which a service asks for its weight. The agent never adds the tag, because it knows neither
// Traefik's prefix nor Traefik's name for the service.
const weightTag = ".loadbalancer.server.weight=1"

// isSwitch reports whether a tag only turns a service on for a proxy. With exposedByDefault=false, Traefik sends
// ?tag=traefik.enable=true with every read. A name with a tag gets no default failover, so a switch is applied after the steering.
func isSwitch(tag string) bool { return strings.HasSuffix(tag, ".enable=true") }

// adapt rewrites res.entries, and sets res.home. The entries' nodes and services are copies, but their slices are shared.
func (h *Handler) adapt(ctx context.Context, n *resolve.Name, q *question, res *result) error {
	var borrowers []*catalog.Service
	for _, e := range res.entries {
		trusted, err := h.trusts(ctx, q, res, e.Node.Datacenter)
		if err != nil {
			return err
		}
		if !q.isLocal(e.Node.Datacenter) {
			e.Service.ID += "@" + e.Node.Datacenter
		}
		if !trusted || !catalog.EqualFold(e.target, q.Service) {
			borrowers = append(borrowers, e.Service)
		}
	}
	if len(borrowers) > 0 || q.Form == listed {
		if err := findHome(ctx, n, q, res); err != nil {
			return err
		}
	}
	if len(borrowers) > 0 {
		h.lend(q, res, borrowers)
	}
	res.entries = slices.DeleteFunc(res.entries, func(e Entry) bool { return !hasTags(e.Instance, q.Switches) })
	fillWeightTags(res.entries)
	for _, e := range res.entries {
		e.Checks = checksOf(e.Instance)
	}
	return nil
}

// lender returns the local instance whose tags other instances borrow. It is the first one, unless the instances differ. A drained or
// failing instance may have outdated routes, and Traefik drops a router whose definitions differ.
func lender(q *question, res *result) *catalog.Instance {
	var home steer.Target
	if rules := res.home.Rules; rules != nil {
		home.Drains = steer.InEffect(rules.Drains, time.Now(), false)
	}
	answered := map[[2]string]bool{}
	for _, e := range res.entries {
		answered[[2]string{e.Node.Name, e.Service.ID}] = q.isLocal(e.Node.Datacenter)
	}
	rank := func(i *catalog.Instance) (n int) {
		hasRoutes := slices.ContainsFunc(i.Service.Tags, func(tag string) bool {
			return strings.Contains(tag, "=") && !strings.HasSuffix(tag, ".enable=false")
		})
		for _, better := range []bool{ // the most important first
			hasRoutes, len(i.Service.Tags) > 0, answered[[2]string{i.Node.Name, i.Service.ID}], i.Status() == catalog.Passing, home.DrainOf(i) == nil,
		} {
			n *= 2
			if better {
				n++
			}
		}
		return n
	}
	return slices.MaxFunc(res.home.Instances, func(a, b *catalog.Instance) int { return rank(a) - rank(b) })
}

// lend gives instances the name that was asked for, and the tags of a local instance.
func (h *Handler) lend(q *question, res *result, borrowers []*catalog.Service) {
	name, tags, isLocal := q.Service, []string{}, res.home != nil && len(res.home.Instances) > 0
	if res.home != nil {
		name = res.home.Name
	}
	if isLocal {
		tags = edge.List(lender(q, res).Service.Tags)
	}
	for _, s := range borrowers {
		if !isLocal && len(s.Tags) > 0 && h.tagsLog.Allow(catalog.Fold(name), 10*time.Minute) {
			h.deps.Log.Warn("the steered port returns an instance without its tags, because the name has no local instance, "+
				"and the instance is of another service or may be in a branch; see docs/guides/proxies.md",
				zap.String("service", name), zap.String("instance", s.ID))
		}
		s.Name, s.Tags = name, tags
	}
}

// trusts reports whether the instances of a datacenter keep their tags. A branch could take over another service's host with them.
func (h *Handler) trusts(ctx context.Context, q *question, res *result, datacenter string) (bool, error) {
	if h.deps.Trusts == nil || q.isLocal(datacenter) {
		return true, nil
	}
	datacenter = catalog.Fold(datacenter)
	if trusted, known := res.trusted[datacenter]; known {
		return trusted, nil
	}
	trusted, err := h.deps.Trusts(ctx, datacenter)
	if err != nil {
		return false, fault.Newf(fault.Unavailable, "no server has told this agent yet whether %s is a branch: %s", datacenter, err.Error())
	}
	if res.trusted == nil {
		res.trusted = map[string]bool{}
	}
	res.trusted[datacenter] = trusted
	return trusted, nil
}

// findHome sets res.home. The steering has looked it up already, unless the request spells out a datacenter.
func findHome(ctx context.Context, n *resolve.Name, q *question, res *result) (err error) {
	for _, l := range res.lookups {
		if l.isOf(steer.Target{Datacenter: q.Client.Datacenter, Service: q.Service}) {
			res.home = l.readable()
			return l.err
		}
	}
	res.home, _, err = n.Source(ctx, "", q.Service)
	return err
}

// fillWeightTags writes each instance's weight into its weight tag. If one instance lacks the tag, Traefik would give it the weight
// 1 beside up to 65,535, so all tags then stay as they are.
func fillWeightTags(entries []Entry) {
	isWeight := func(tag string) bool { return strings.HasSuffix(strings.ToLower(tag), weightTag) }
	if slices.ContainsFunc(entries, func(e Entry) bool { return !slices.ContainsFunc(e.Service.Tags, isWeight) }) {
		return
	}
	for _, e := range entries {
		e.Service.Tags = slices.Clone(e.Service.Tags)
		for n, tag := range e.Service.Tags {
			if isWeight(tag) {
				e.Service.Tags[n] = strings.TrimSuffix(tag, "1") + strconv.Itoa(e.Service.Weights.Passing)
			}
		}
	}
}

// checksOf returns copies of an instance's checks that describe the instance as it is now.
func checksOf(i *catalog.Instance) []*catalog.Check {
	out := make([]*catalog.Check, len(i.Checks))
	for n, shared := range i.Checks {
		c := *shared
		c.Node, c.ServiceName, c.ServiceTags = i.Node.Name, "", []string{}
		if c.ServiceID != "" {
			c.ServiceID, c.ServiceName, c.ServiceTags = i.Service.ID, i.Service.Name, edge.List(i.Service.Tags)
		}
		out[n] = &c
	}
	return out
}

func flatten(entries []Entry) []*catalog.ServiceNode {
	flat := make([]*catalog.ServiceNode, len(entries))
	for n, e := range entries {
		flat[n] = edge.Flat(e.Instance)
	}
	return flat
}

// warnOfLocalToken logs that a remote target was skipped because of the caller's token. The client sees only a shorter list.
func (h *Handler) warnOfLocalToken(q *question, c *steer.Choice, lookups []lookup) {
	for _, l := range lookups {
		skipped := l.filtered && errors.Is(l.err, fault.Denied) && slices.ContainsFunc(c.Targets, l.isOf)
		if skipped && h.tokenLog.Allow(l.name(), 10*time.Minute) {
			h.deps.Log.Warn("a client of the steered port gets no instances of a remote datacenter, because its token is local; give it a global token",
				zap.String("service", q.Service), zap.String("datacenter", l.datacenter))
		}
	}
}
