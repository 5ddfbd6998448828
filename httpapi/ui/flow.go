package ui

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/steer"
)

// Surveyor computes how this agent's DNS server divides a service's traffic among its instances.
type Surveyor interface {
	Survey(context.Context, steered.SurveyRequest) *steered.Survey
}

const (
	// surveyTimeout is how long the traffic diagram waits for data from a datacenter that this agent has not queried before.
	surveyTimeout = 500 * time.Millisecond
	// flowInterval is how often the traffic diagram is updated.
	flowInterval = 2 * time.Second
	// flowInstances is the maximum number of instances that the traffic diagram shows individually. Above it, instances are grouped
	// by state.
	flowInstances = 14
)

// flowState is the state of a node in the traffic diagram. It is also the node's CSS class.
type flowState string

// The first five states apply to instances. The diagram lists groups of instances in this order.
const (
	flowServing     flowState = "serving"
	flowStandby     flowState = "standby"
	flowDrained     flowState = "drained"
	flowMaintenance flowState = "maintenance"
	flowFailing     flowState = "failing"
	flowLost        flowState = "lost"
	flowUnknown     flowState = "unknown"
	flowHidden      flowState = "hidden"
	flowEmpty       flowState = "empty"
)

func instanceStates() []flowState {
	return []flowState{flowServing, flowStandby, flowDrained, flowMaintenance, flowFailing}
}

// flowNode is a node in the traffic diagram's tree: the service name (the root), a target, a zone, or one or more instances. A
// node's traffic share is the sum of its children's shares.
type flowNode struct {
	Title, Role string
	Why, Link   string // shown only in the diagram's table
	State       flowState
	Share       float64
	Depth       int

	instances bool // the node represents one instance, or several instances in the same state
	count     map[flowState]int
	children  []*flowNode
}

// Percent formats n's traffic share as a percentage.
func (n *flowNode) Percent() string {
	if n.State == flowHidden {
		return "?"
	}
	return shareText(n.Share)
}

func shareText(share float64) string {
	if share > 0 && share < 0.001 {
		return "<0.1%"
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*share), ".0") + "%"
}

// Counts summarizes the states of the instances below n, such as "3 healthy, 1 failing".
func (n *flowNode) Counts() string {
	if n.instances {
		return ""
	}
	var parts []string
	if healthy := n.count[flowServing] + n.count[flowStandby]; healthy > 0 {
		parts = append(parts, text(healthy)+" healthy")
	}
	for _, s := range instanceStates()[2:] {
		if n.count[s] > 0 {
			parts = append(parts, text(n.count[s])+" "+strings.Replace(string(s), "maint", "in maint", 1))
		}
	}
	return strings.Join(parts, ", ")
}

// absorb adds o's traffic share and instance counts to n, and updates n's state.
func (n *flowNode) absorb(o *flowNode) {
	if n.count == nil {
		n.count = map[flowState]int{}
	}
	n.Share += o.Share
	for s, number := range o.count {
		n.count[s] += number
	}
	n.State = flowEmpty
	for _, s := range []flowState{flowMaintenance, flowFailing, flowDrained, flowStandby, flowServing} {
		if n.count[s] > 0 {
			n.State = s
		}
	}
}

func (n *flowNode) adopt(child *flowNode) {
	n.children = append(n.children, child)
	n.absorb(child)
}

// flow is the traffic diagram of a service. It shows how DNS lookups are divided among the instances.
type flow struct {
	Name         string
	From         []choice // client locations that the user can select; nil if there is no choice
	Wide, Narrow *picture // nil if the service's name cannot be a DNS label
	Rows         []*flowNode
	More         int      // rows that are not shown
	Notes        []string // problems to point out
	Remote       bool     // the diagram is for clients in a remote datacenter
	Draft        bool
	Unplaced     bool // the policy prefers near instances, and the client has no locality
}

// policyFunc returns the traffic policy to use for a service instead of its stored policy.
type policyFunc = func(service string, stored *catalog.Policy) *catalog.Policy

func survey(c *call, service string, from *catalog.Locality, draft policyFunc) *steered.Survey {
	ctx, cancel := context.WithTimeout(c.r.Context(), surveyTimeout)
	defer cancel()
	return c.Shares.Survey(ctx, steered.SurveyRequest{
		Service: service, Token: edge.Token(c.r), Datacenter: c.dc, From: from, Policy: draft,
	})
}

// leadsOn reports whether a service that has no instances still resolves, for example through a redirect or a failover.
func leadsOn(c *call, service string) bool {
	s := survey(c, service, nil, nil)
	return len(s.Used) > 0 || (s.Filtered && c.allowed(acl.Service, service, acl.Read) &&
		slices.ContainsFunc(s.Targets, func(t steer.Target) bool { return !catalog.EqualFold(t.Service, service) }))
}

// fitsLabel reports whether a service name fits in one DNS label. The label need not be valid in a host name: DNS also serves names
// such as my_svc.
func fitsLabel(service string) bool { return len(service) <= 63 && !strings.Contains(service, ".") }

// readsAll reports whether the user's token may read every instance that a service can have.
func (c *call) readsAll(service string) bool {
	who, err := c.Principal(c.r)
	return err == nil && who.Authorizer.Allowed(acl.Service, service, acl.Read) && who.Authorizer.Under(acl.Node, "", acl.Read)
}

// flowOf draws a service's traffic diagram for a client in the zone given by ?from. If draft is not nil, it overrides the stored
// traffic policy.
func flowOf(c *call, pg *page, service string, local []*catalog.Instance, draft policyFunc, width int) *flow {
	suffix := ".service." + c.domain()
	f := &flow{Name: service + suffix, Remote: c.dc != c.Settings().Datacenter, Draft: draft != nil}
	if !fitsLabel(service) {
		f.Notes = []string{"No lookup reaches this service, because DNS cannot name a service with a dot or with more than 63 bytes. " +
			"Register it under a name of letters, digits and hyphens."}
		return f
	}
	if !catalog.ValidDNSLabel(service) {
		f.Notes = []string{"This name is not a valid host name, so some clients refuse to look it up. Letters, digits and inner hyphens are safe."}
	}
	began := time.Now()
	s := survey(c, service, f.chooseZone(c, local), draft)
	pg.interval, pg.waited, pg.Filtered = flowInterval, pg.waited+time.Since(began), pg.Filtered || s.Filtered
	root := flowTree(c, service, &s.Choice, s.Filtered)
	root.Role = suffix
	f.Unplaced = orZero(s.Policy.Traffic).Prefer != "" && s.Policy.Client.Locality == catalog.Locality{} && f.From != nil
	f.list(root, 0, c.limit(itemsPerPage))
	root = root.pruned(c.limit(flowTargets), c.limit(flowZones))
	f.Wide, f.Narrow = drawColumns(root, width), drawOutline(root)
	switch resort := s.Account().Resort; {
	case s.Doubt != nil:
		f.Notes = append(f.Notes, "No instance is known: "+s.Doubt.Error()+".")
	case root.State == flowHidden:
		f.Notes = append(f.Notes, "The name leads to instances that are hidden from your token. DNS can still answer with them.")
	case len(s.Used) == 0:
		f.Notes = append(f.Notes, "The name has no instance to answer with.")
	case resort != "":
		f.Notes = append(f.Notes, "The name is answered with "+resort+".")
	}
	if s.Filtered && root.State != flowHidden {
		f.Notes = append(f.Notes, "These shares count only the instances that your token may read. Those of DNS can differ.")
	}
	if s.Stale && len(s.Used) > 0 {
		f.Notes = append(f.Notes, "These shares rest on data that may be outdated.")
	}
	return f
}

// chooseZone sets f.From, and returns the locality that the user has chosen, or nil.
func (f *flow) chooseZone(c *call, local []*catalog.Instance) (from *catalog.Locality) {
	chosen := c.q.Get("from")
	var zones []string
	if chosen != "" {
		from = &catalog.Locality{Zone: chosen}
	}
	for _, i := range local {
		at := i.Locality()
		zones = append(zones, at.Zone)
		if from != nil && (at.Zone == chosen || from.Region == "") { // if the zone has no instances, assume the other instances' region
			from.Region = at.Region
		}
	}
	if zones = distinct(zones, c.limit(zonesShown)); chosen != "" && !slices.Contains(zones, chosen) {
		zones = append(zones, chosen)
	}
	if len(zones) > 0 {
		f.From = []choice{{"", "this agent", chosen == ""}}
		if f.Remote {
			f.From[0].Title = "no zone"
		}
	}
	for _, zone := range zones {
		f.From = append(f.From, choice{zone, "zone " + shorten(zone, shortText), zone == chosen})
	}
	return from
}

// list adds n and its descendants to the diagram's table.
func (f *flow) list(n *flowNode, depth, most int) {
	if n.Depth = depth; len(f.Rows) < most {
		f.Rows = append(f.Rows, n)
	} else {
		f.More++
	}
	for _, child := range n.children {
		f.list(child, depth+1, most)
	}
}

// flowDetail says whether a diagram has zones, and whether it groups the instances.
type flowDetail struct{ zoned, grouped bool }

// flowTree arranges ch into a tree of targets, zones and instances. filtered means that ACLs hide some instances from the token.
func flowTree(c *call, service string, ch *steer.Choice, filtered bool) *flowNode {
	root := &flowNode{Title: service}
	var detail flowDetail
	total := 0
	for n := range ch.Targets {
		for _, o := range members(&ch.Targets[n]) {
			total++
			detail = flowDetail{zoned: detail.zoned || o.Instance.Locality().Zone != "", grouped: total > flowInstances}
		}
	}
	var reserves []*flowNode // failover targets that get no traffic
	legs, n := ch.Account().Legs, 0
	for _, leg := range legs {
		for at, account := range leg.Targets {
			node := targetNode(c, service, &ch.Targets[n], sharesOf(ch, n), ch.Policy.Client, detail)
			if filtered && node.State == flowEmpty && !c.readsAll(ch.Targets[n].Service) {
				node.State, node.Why = flowHidden, "your token may not read its instances"
			} else if node.State != flowServing {
				node.Why = account.Why
			}
			switch {
			case at > 0:
				node.Role = "failover"
			case len(legs) > 1:
				node.Role = "split " + shareText(leg.Weight)
			}
			if n++; at > 0 && node.Share == 0 {
				reserves = append(reserves, node)
			} else {
				root.adopt(node)
			}
		}
	}
	for _, node := range reserves { // several legs of a split may have the same failover target
		if !slices.ContainsFunc(root.children, func(o *flowNode) bool { return o.Title == node.Title }) {
			root.adopt(node)
		}
	}
	if root.State = flowServing; root.Share == 0 {
		root.State = flowFailing
		if slices.ContainsFunc(root.children, func(t *flowNode) bool { return t.State == flowHidden }) {
			root.State = flowHidden
		} else if len(root.count) == 1 && root.count[flowMaintenance] > 0 {
			root.State = flowMaintenance
		}
	}
	return root
}

// targetTitle returns a target's display name. It omits the target's service name if that equals service.
func targetTitle(t *steer.Target, service string) string {
	to := catalog.Target{Service: t.Service, Subset: t.Subset, Datacenter: t.Datacenter}
	if catalog.EqualFold(t.Service, service) {
		to.Service = ""
	}
	return targetText(to)
}

// members returns all instances of a target.
func members(t *steer.Target) []steer.Other {
	all := slices.Clone(t.Others)
	for _, i := range t.Instances {
		all = append(all, steer.Other{Instance: i})
	}
	return all
}

// sharesOf returns the traffic share that each instance gets through the given target. An instance may get more traffic through
// other targets.
func sharesOf(ch *steer.Choice, target int) map[*catalog.Instance]float64 {
	one := *ch
	one.Levels = slices.DeleteFunc(slices.Clone(ch.Levels), func(l steer.Level) bool { return l.Target != target })
	shares := map[*catalog.Instance]float64{}
	for _, s := range one.Shares(ch.Policy.Traffic != nil && ch.Policy.Traffic.Weighted) { // apply weights as A and AAAA answers do
		shares[s.Instance] = s.Share
	}
	return shares
}

// targetNode returns a target with its zones and instances.
func targetNode(c *call, service string, t *steer.Target, shares map[*catalog.Instance]float64, from steer.Client, d flowDetail) *flowNode {
	n := &flowNode{Title: targetTitle(t, service), State: flowEmpty}
	byZone := map[string][]*flowNode{}
	for _, o := range members(t) {
		zone := catalog.Fold(o.Instance.Locality().Zone)
		byZone[zone] = append(byZone[zone], instanceNode(c, t.Datacenter, o, shares[o.Instance]))
		n.Link = c.link(t.Datacenter, "services", t.Service)
	}
	for _, zone := range slices.Sorted(maps.Keys(byZone)) {
		leaves, parent := byZone[zone], n
		if d.grouped {
			leaves = groupByState(leaves)
		} else {
			slices.SortStableFunc(leaves, func(a, b *flowNode) int {
				return cmp.Compare(summary.Natural(a.Title+" "+a.Role), summary.Natural(b.Title+" "+b.Role))
			})
		}
		switch {
		case !d.zoned:
		case zone == "":
			parent = &flowNode{Title: "no zone"}
		case catalog.EqualFold(zone, from.Locality.Zone) && catalog.EqualFold(t.Datacenter, from.Datacenter):
			parent = &flowNode{Title: "zone " + zone, Role: "own zone"}
		default:
			parent = &flowNode{Title: "zone " + zone}
		}
		for _, leaf := range leaves {
			parent.adopt(leaf)
		}
		if d.zoned {
			n.adopt(parent)
		}
	}
	switch {
	case t.Lost:
		if n.State = flowLost; n.Share == 0 {
			n.children, n.count = nil, map[flowState]int{} // hide the last known instances, which would look healthy
		}
	case t.State == steer.Unknown:
		n.State = flowUnknown
	}
	return n
}

func instanceNode(c *call, datacenter string, o steer.Other, share float64) *flowNode {
	i, state := o.Instance, flowServing
	switch {
	case o.Health == steer.InMaintenance:
		state = flowMaintenance
	case o.Health != steer.Healthy:
		state = flowFailing
	case o.Drained:
		state = flowDrained
	case share == 0:
		state = flowStandby
	}
	n := &flowNode{
		Title: i.Service.ID, Role: "on " + i.Node.Name, State: state, Share: share, instances: true, count: map[flowState]int{state: 1},
		Link: c.link(datacenter, "services", i.Service.Name, "instances", i.Node.Name, i.Service.ID),
	}
	if catalog.EqualFold(i.Service.ID, i.Service.Name) {
		n.Title, n.Role = i.Node.Name, ""
	}
	return n
}

// groupByState merges the instances that have the same state.
func groupByState(leaves []*flowNode) (groups []*flowNode) {
	for _, s := range instanceStates() {
		group := &flowNode{instances: true}
		var last *flowNode
		for _, leaf := range leaves {
			if leaf.State == s {
				group.absorb(leaf)
				last = leaf
			}
		}
		if group.Title = count(group.count[s], "instance"); group.count[s] > 1 {
			groups = append(groups, group)
		} else if last != nil {
			groups = append(groups, last)
		}
	}
	return groups
}
