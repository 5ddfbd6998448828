package steered

import (
	"context"
	"slices"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// The clients of the steered port believe that they read one service of one datacenter. They key instances by node and ID, and
// Traefik reads tags as routes. This file rewrites the instances of other services and datacenters to fit that belief. The
// instances that the client has asked for are the name's home, and keep their IDs and tags (R6).

// switchedOn returns the instances of a target that will have the question's switches after the lending.
func (c *computation) switchedOn(ctx context.Context, datacenter string, all []*catalog.Instance) []*catalog.Instance {
	if len(all) == 0 || len(c.q.Switches) == 0 {
		return all
	}
	switch borrows, err := c.borrows(ctx, datacenter, all[0]); {
	case err != nil: // adapt returns the error if the target gets traffic
		return all
	case !borrows:
		return withTags(all, c.q.Switches)
	case len(c.lenders()) == 0:
		return nil
	}
	return all
}

// adapt rewrites c.entries.
func (c *computation) adapt(ctx context.Context) error {
	var borrowers []Entry
	for _, e := range c.entries {
		borrows, err := c.borrows(ctx, e.Node.Datacenter, e.Instance)
		if err != nil {
			return err
		}
		if borrows {
			borrowers = append(borrowers, e)
		}
		if !catalog.EqualFold(e.Node.Datacenter, c.q.asked()) {
			e.edit().ID += "@" + e.Node.Datacenter
		}
	}
	if len(borrowers) > 0 {
		c.lend(borrowers)
	}
	if c.q.Form != listed && !applyWeights(c.entries) {
		c.warn(missingWeightTag, "")
	}
	for _, e := range c.entries {
		e.Checks = checksOf(e.Instance)
	}
	return nil
}

// lenders returns the home instances whose tags have the question's switches.
func (c *computation) lenders() []*catalog.Instance {
	if c.home == nil {
		return nil
	}
	return withTags(c.home.Instances, c.q.Switches)
}

// lentTags returns the tags that other instances borrow. They are those of the first lender, unless the lenders differ. A canary has
// routes of its own, a drained or failing instance may have outdated ones, and Traefik drops a router whose definitions differ.
func (c *computation) lentTags() []string {
	lenders := c.lenders()
	if len(lenders) == 0 {
		return []string{}
	}
	var home steer.Target
	if rules := c.home.Rules; rules != nil {
		home.Drains = steer.InEffect(rules.Drains, time.Now(), false)
	}
	answered := map[[2]string]bool{}
	for _, e := range c.entries {
		answered[[2]string{e.Node.Name, e.Service.ID}] = e.atHome
	}
	rank := func(i *catalog.Instance) (n int) {
		tags := i.Service.Tags
		for _, better := range []bool{ // the most important first
			!slices.ContainsFunc(tags, isCanary), slices.ContainsFunc(tags, isRouter), slices.ContainsFunc(tags, isSwitch),
			slices.ContainsFunc(tags, func(tag string) bool { return isSetting(tag) && !isOff(tag) }),
			len(tags) > 0,
			answered[[2]string{i.Node.Name, i.Service.ID}], i.Status() == catalog.Passing, home.DrainOf(i) == nil,
		} {
			n *= 2
			if better {
				n++
			}
		}
		return n
	}
	return edge.List(slices.MaxFunc(lenders, func(a, b *catalog.Instance) int { return rank(a) - rank(b) }).Service.Tags)
}

// lend gives instances the name that was asked for, and the tags of a home instance.
//
// Traefik publishes an instance without settings by its default rule, for anybody. So the lists hide a name whose instances lose
// settings and borrow none. That spares a name with a home instance in its answer, because that instance has the same route on port
// 8500, and a canary must not take it down.
func (c *computation) lend(borrowers []Entry) {
	name, tags := c.q.Service, c.lentTags()
	if c.home != nil {
		name = c.home.Name
	}
	serves := slices.ContainsFunc(c.entries, func(e Entry) bool { return e.atHome })
	for _, e := range borrowers {
		own := e.Service.Tags
		unguarded := loses(own, tags, isSetting) || (slices.ContainsFunc(own, isGuard) && !replacesGuards(own, tags))
		switch {
		case unguarded && !serves && c.q.Form == listed:
			c.hidden = true
			c.warn(hiddenName, "")
		case unguarded, loses(own, tags, isGuard), len(own) > 0 && len(tags) == 0:
			c.warn(lostTags, e.Node.Datacenter)
		}
		s := e.edit()
		s.Name, s.Tags = name, tags
	}
}

// borrows reports whether an instance loses its own tags. With them, an instance of another service would define that service's
// routers twice, and a branch could take over any host.
func (c *computation) borrows(ctx context.Context, datacenter string, i *catalog.Instance) (bool, error) {
	switch {
	case !c.q.isOwn(i):
		return true, nil
	case c.h.deps.Trusts == nil, c.q.isLocal(datacenter), catalog.EqualFold(datacenter, c.q.asked()):
		return false, nil
	}
	datacenter = catalog.Fold(datacenter)
	trusted, err := c.h.deps.Trusts(ctx, datacenter)
	if err != nil {
		return false, fault.Newf(fault.Unavailable, "no server has told this agent yet whether %s is a branch: %s", datacenter, err.Error())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.trusted == nil {
		c.trusted = map[string]bool{}
	}
	if _, known := c.trusted[datacenter]; !known { // one result uses one verdict
		c.trusted[datacenter] = trusted
	}
	return !c.trusted[datacenter], nil
}

// checksOf returns an instance's checks, so that they describe the instance as it is now. It copies the checks that it changes.
func checksOf(i *catalog.Instance) []*catalog.Check {
	out := make([]*catalog.Check, len(i.Checks))
	for n, c := range i.Checks {
		id, name, tags := "", "", []string{}
		if c.ServiceID != "" {
			id, name, tags = i.Service.ID, i.Service.Name, edge.List(i.Service.Tags)
		}
		sameTags := c.ServiceTags != nil && slices.Equal(c.ServiceTags, tags)
		if c.Node != i.Node.Name || c.ServiceID != id || c.ServiceName != name || !sameTags {
			c = new(*c)
			c.Node, c.ServiceID, c.ServiceName, c.ServiceTags = i.Node.Name, id, name, tags
		}
		out[n] = c
	}
	return out
}
