package ui

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/steered"
	"consul.internal/mesh/proxy"
	"consul.internal/model/intention"
	"consul.internal/steer"
)

// standing is a state, as a CSS class, with a few words for it.
type standing struct{ State, Text string }

// decider is a service that gets a part of a connection's traffic, with the decision of its intentions.
type decider struct {
	Service  string
	Decision *intention.Decision // nil if the token may not check it
}

// maxDeciders is the number of services behind a splitter whose intentions are checked.
const maxDeciders = 4

// Words of verdicts that the graph draws differently.
const denied, partlyDenied = "denied", "partly denied"

// judgeAll judges the connections of a page. It takes at most judgeTime.
func judgeAll(c *call, pg *page, rows []*connection) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.r.Context(), judgeTime)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(judges)
	for _, row := range rows {
		g.Go(func() error { row.judge(c.with(ctx)); return nil })
	}
	_ = g.Wait() // a row that could not be judged says so
	if ctx.Err() != nil {
		pg.waited = time.Since(began)
	}
}

// judge finds out where the connection leads, and whether it can work.
func (row *connection) judge(c *call) {
	row.Reach = standing{"none", "unknown"}
	if unnamed(row.Destination) || unnamed(row.Source) {
		row.Verdict = standing{"none", "not identified"}
		return
	}
	s := c.Shares.Survey(c.r.Context(), steered.SurveyRequest{
		Service: row.Destination, Token: edge.Token(c.r), Datacenter: c.dc, Connect: true, Spelled: row.named,
	})
	row.Reach = reachOf(s)
	used := s.Used
	if len(used) == 0 {
		used = s.Targets[:min(1, len(s.Targets))] // the end of the name's redirects
	}
	row.Registered = slices.ContainsFunc(s.Targets, func(t steer.Target) bool {
		return strings.EqualFold(t.Service, row.Destination) && strings.EqualFold(t.Datacenter, cmp.Or(row.Datacenter, c.dc)) &&
			len(t.Instances)+len(t.Others) > 0
	})
	if len(used) == 0 {
		used = []steer.Target{{Service: row.Destination}}
	}
	for _, t := range used {
		if len(row.Deciders) < maxDeciders && !slices.ContainsFunc(row.Deciders, func(d decider) bool { return d.Service == t.Service }) {
			decision, _ := decideConnection(c, row.Source, t.Service) // without one the row says "unknown"
			row.Deciders = append(row.Deciders, decider{t.Service, decision})
		}
	}
	row.Verdict = row.permission()
	worse := []standing{row.Reach}
	if slices.ContainsFunc(row.Traffic, func(t proxy.PairStatus) bool { return t.Failing }) {
		worse = append(worse, standing{"warning", "last connection failed"})
	}
	for _, v := range worse {
		if severity(v.State) < severity(row.Verdict.State) {
			row.Verdict = v
		}
	}
}

// unnamed reports whether name is one of the proxy's placeholders, such as "(unknown)".
func unnamed(name string) bool { return name == "" || strings.HasPrefix(name, "(") }

// permission sums up the decisions of the intentions.
func (row *connection) permission() standing {
	v, denials := standing{"passing", "allowed"}, 0
	for _, d := range row.Deciders {
		switch {
		case d.Decision == nil:
			v = standing{"none", "unknown"}
		case d.Decision.OnTrial():
			v = standing{"warning", "on trial"}
		case !d.Decision.Allowed:
			denials++
		}
	}
	switch denials {
	case 0:
		return v
	case len(row.Deciders):
		return standing{"critical", denied}
	}
	return standing{"critical", partlyDenied}
}

// reachOf says whether a survey has found instances that can take connections.
func reachOf(s *steered.Survey) standing {
	healthy, failing, planned := 0, 0, 0
	for _, t := range s.Used {
		healthy += len(t.Instances)
	}
	for _, t := range s.Targets {
		for _, o := range t.Others {
			if o.Health == steer.InMaintenance {
				planned++
			} else {
				failing++
			}
		}
	}
	switch {
	case healthy > 0 && s.Resort < steer.ResortLast && s.Stale:
		return standing{"warning", "may be outdated"}
	case healthy > 0 && s.Resort < steer.ResortLast:
		return standing{"passing", text(healthy) + " healthy"}
	case healthy == 0 && (s.Doubt != nil || s.Filtered):
		return standing{"none", "unknown"}
	case healthy > 0 || failing > 0:
		return standing{"critical", "no healthy instance"}
	case planned > 0:
		return standing{"maintenance", "in maintenance"}
	}
	return standing{"critical", "not in the mesh"}
}
