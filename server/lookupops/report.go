package lookupops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/rpc"
)

// findings collects the replies of all datacenters in a Report.
type findings struct {
	*survey
	out     lookups.Report
	ignored []lookups.Gap
	last    map[lookups.Key]time.Time
	users   map[lookups.Key][]lookups.User
	doubts  map[lookups.Link]bool // of the names in the report
}

// judge turns the replies into the report. asked has the names of the question.
func (w *survey) judge(ctx context.Context, subjects []subject, asked map[lookups.Key]lookups.Name) (*lookups.Report, error) {
	now := time.Now().UTC().Truncate(time.Second)
	f := &findings{
		survey: w, out: lookups.Report{Time: now, Since: now.Add(-w.request.Since), Names: []lookups.Use{}, Users: []lookups.User{}},
		last: map[lookups.Key]time.Time{}, users: map[lookups.Key][]lookups.User{}, doubts: map[lookups.Link]bool{},
	}
	f.out.Notes = f.unmatched().UnmatchedNotes()
	f.ignoreDatacenters()
	for dc, reply := range w.replies {
		f.addReply(dc, reply, asked)
	}
	for _, s := range subjects {
		if ctx.Err() != nil {
			return nil, fault.Newf(fault.Unavailable, "the %d names could not be checked in time: name a zone or a datacenter", len(subjects))
		}
		f.addSubject(s)
	}
	if !w.request.Brief {
		f.listUsers()
	}
	f.listGaps()
	return &f.out, nil
}

// ignoreDatacenters waives the gaps of the ignored datacenters that have not answered.
func (f *findings) ignoreDatacenters() {
	f.gaps = slices.DeleteFunc(f.gaps, func(g lookups.Gap) bool {
		waived := g.Cause != inquiry.Unlisted && f.request.Ignore.Matches(g.Datacenter)
		if waived {
			f.ignored = append(f.ignored, g)
		}
		return waived
	})
}

// unmatched returns the patterns that match neither a datacenter, nor an agent that the token may read.
func (f *findings) unmatched() inquiry.Ignore {
	rest := slices.Clone(f.request.Ignore)
	for _, g := range f.gaps {
		rest = rest.Without(g.Datacenter)
	}
	for dc, reply := range f.replies {
		rest = slices.DeleteFunc(rest.Without(dc), func(pattern string) bool { return slices.Contains(reply.Matched, pattern) })
		for _, gaps := range []inquiry.Gaps{reply.Gaps, reply.Tally.Doubts} {
			for node := range gaps {
				if rest.Matches(node) && f.mayRead(dc, node) {
					rest = rest.Without(node)
				}
			}
		}
	}
	return rest
}

// mayRead reports whether the token may read a node. Other datacenters answer only if it may read all.
func (f *findings) mayRead(dc, node string) bool {
	return dc != f.datacenter || f.v.MayRead(acl.Node, node)
}

func (f *findings) noteLast(key lookups.Key, age lookups.Age) {
	f.last[key] = later(f.last[key], age.Before(f.out.Time))
}

func (f *findings) addReply(dc string, reply *rpc.LookupsAskReply, asked map[lookups.Key]lookups.Name) {
	var tally lookups.Tally
	tally.Merge(&reply.Tally) // applies the limits
	tally.Doubts.Merge(reply.Gaps)
	f.out.Agents += max(0, reply.Answered)
	ignored := inquiry.Gaps{}
	for node, cause := range tally.Doubts {
		if f.request.Ignore.Matches(dc) || (f.request.Ignore.Matches(node) && f.mayRead(dc, node)) {
			ignored[node] = cause
			delete(tally.Doubts, node)
		}
	}
	f.gaps = append(f.gaps, f.gapsOf(dc, tally.Doubts, tally.DoubtAges, reply.Enrolled)...)
	f.ignored = append(f.ignored, f.gapsOf(dc, ignored, tally.DoubtAges, reply.Enrolled)...)
	if tally.Cut {
		f.gaps = append(f.gaps, lookups.Gap{Datacenter: dc, Cause: lookups.Cut})
	}
	if tally.Transfers {
		for _, label := range []string{"", f.domain} {
			note := fmt.Sprintf("%s (%s)", dnszone.Display(f.domain), dc)
			f.graph.Add(lookups.Link{To: lookups.Name{Kind: lookups.Subtree, Datacenter: dc, Label: label}, Doubt: lookups.Transferred, Note: note})
		}
	}
	hidden := false
	for node, rows := range tally.Rows {
		if !f.mayRead(dc, node) {
			hidden = true
			continue
		}
		for _, row := range rows {
			if name, ok := asked[row.Key]; ok && name.Label != lookups.Unanswered {
				f.noteLast(row.Key, row.Age)
				f.users[row.Key] = append(f.users[row.Key], f.userOf(dc, node, name, row, reply.Services[node]))
			}
		}
	}
	if hidden {
		f.gaps = append(f.gaps, lookups.Gap{Datacenter: dc, Cause: lookups.Hidden})
		return
	}
	for key, age := range tally.Last {
		f.noteLast(key, age)
	}
}

func (f *findings) userOf(dc, node string, name lookups.Name, row lookups.Row, services []string) lookups.User {
	u := lookups.User{
		Node: clip(node), Datacenter: dc, By: "DNS", Name: clip(name.TextAt(dc)), Last: row.Age.Before(f.out.Time),
		OtherMachines: row.Way&lookups.FromOthers != 0, Addresses: row.Sources, MoreAddresses: row.MoreSources,
	}
	if row.Way&lookups.ByHTTP != 0 {
		u.By = "HTTP"
	}
	for _, service := range services[:min(len(services), maxShown+1)] {
		u.Services = append(u.Services, clip(service))
	}
	return u
}

// gapsOf returns one gap for each cause and remedy at some members of a datacenter.
func (f *findings) gapsOf(dc string, causes inquiry.Gaps, ages map[inquiry.Cause]lookups.Age, roles map[string]inquiry.Enrolled) []lookups.Gap {
	type kind struct {
		cause  inquiry.Cause
		remedy string
	}
	byKind := map[kind]lookups.Gap{}
	for _, node := range slices.Sorted(maps.Keys(causes)) {
		cause := causes[node]
		k := kind{cause, cause.Remedy(dc, "", roles[node])}
		g := byKind[k]
		g.Cause, g.Datacenter, g.Agents = cause, dc, g.Agents+1
		if k.remedy != "" {
			g.Enrolled = roles[node]
		}
		if age, ok := ages[cause]; ok && cause != lookups.NotRecording {
			g.Until = age.Before(f.out.Time)
		}
		if f.mayRead(dc, node) && len(g.Nodes) < lookups.MaxNamed {
			g.Nodes = append(g.Nodes, clip(node))
		}
		byKind[k] = g
	}
	return slices.Collect(maps.Values(byKind))
}

func (f *findings) addSubject(s subject) {
	reach, use := f.graph.Reach(s.names), lookups.Use{Name: clip(s.text)}
	agents, datacenters := map[[2]string]bool{}, map[string]bool{}
	var listed time.Time
	for _, n := range reach.Names {
		use.Last = later(use.Last, f.last[n.Key()])
		for _, u := range f.users[n.Key()] {
			agents[[2]string{u.Datacenter, u.Node}], datacenters[u.Datacenter] = true, true
		}
		if f.mayHaveFailed(n) {
			reach.Doubts[lookups.Link{Doubt: lookups.FailedQuery, Note: n.Datacenter}] = true
		}
		if n.Kind == lookups.Service {
			n.Label = lookups.Any
			listed = later(listed, f.last[n.Key()])
		}
	}
	if f.request.Unasked {
		if f.out.Checked++; !use.Last.Before(f.out.Since) {
			return
		}
		f.out.Unasked++
	}
	if !listed.Before(f.out.Since) {
		f.out.Listed = later(f.out.Listed, listed)
	}
	if !s.exists {
		reach.Doubts[lookups.Link{Doubt: lookups.NoName, Note: s.text}] = true
	}
	if len(reach.Names) > lookups.MaxKeys {
		reach.Doubts[lookups.Link{Doubt: lookups.Cut, Note: s.text}] = true
	}
	maps.Copy(f.doubts, reach.Doubts)
	use.Agents, use.Datacenters, use.Unknown = len(agents), len(datacenters), len(reach.Doubts)
	for _, g := range f.gaps {
		use.Unknown += max(1, g.Agents)
	}
	for _, note := range lookups.Few(slices.Sorted(maps.Keys(reach.Notes)), len(reach.Notes), maxShown) {
		use.ReferredToBy = append(use.ReferredToBy, clip(note))
	}
	if len(f.out.Names) < lookups.MaxListed {
		f.out.Names = append(f.out.Names, use)
	}
}

// mayHaveFailed reports whether n belongs to a template in whose datacenter a query name has gone unanswered.
func (f *findings) mayHaveFailed(n lookups.Name) bool {
	unanswered := lookups.Name{Kind: lookups.Query, Datacenter: n.Datacenter, Label: lookups.Unanswered}
	return n.Kind == lookups.Query && !f.last[unanswered.Key()].Before(f.out.Since) && len(f.sites[n.Datacenter].TemplatesFor(n.Label)) > 0
}

func (f *findings) listUsers() {
	for _, users := range f.users {
		f.out.Users = append(f.out.Users, users...)
	}
	slices.SortFunc(f.out.Users, func(a, b lookups.User) int {
		if f.out.Ago(a.Last) != f.out.Ago(b.Last) {
			return b.Last.Compare(a.Last)
		}
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.By, b.By), cmp.Compare(a.From(), b.From()))
	})
	if len(f.out.Users) > lookups.MaxListed {
		f.out.Users = f.out.Users[:lookups.MaxListed]
		f.doubts[lookups.Link{Doubt: lookups.Cut, Note: f.out.Names[0].Name}] = true
	}
}

func (f *findings) listGaps() {
	for l := range f.doubts {
		f.gaps = append(f.gaps, lookups.Gap{Name: clip(l.Note), Cause: inquiry.Cause(clip(string(l.Doubt)))})
	}
	f.out.Complete, f.out.Unknown, f.out.Ignored = len(f.gaps) == 0, f.described(f.gaps), f.described(f.ignored)
	slices.Sort(f.out.Notes)
}

// described returns the gaps in order and with their texts. It never returns nil.
func (f *findings) described(gaps []lookups.Gap) []lookups.Gap {
	order := func(a, b lookups.Gap) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Subject(), b.Subject()), cmp.Compare(a.Enrolled, b.Enrolled))
	}
	slices.SortFunc(gaps, order)
	gaps = slices.CompactFunc(gaps, func(a, b lookups.Gap) bool { return order(a, b) == 0 })
	out := []lookups.Gap{}
	for _, g := range gaps[:min(len(gaps), lookups.MaxListed)] {
		out = append(out, g.Described(f.out.Time))
	}
	return out
}

func clip(text string) string { return fmt.Sprintf("%.*s", maxText, text) }

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
