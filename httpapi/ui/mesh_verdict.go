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

// statusLabel is a status to display: a CSS class and a short label.
type statusLabel struct{ State, Text string }

// decider pairs a service that receives part of a connection's traffic with the intention decision for that service.
type decider struct {
	Service  string
	Decision *intention.Decision // nil if the token may not check the intentions
}

// maxDeciders is the number of services behind a splitter whose intentions are checked.
const maxDeciders = 4

// Status labels of the connections that the graph draws as denied.
const denied, partlyDenied = "denied", "partly denied"

// judgeAll determines the status of each connection in rows. It takes at most judgeTime.
func judgeAll(c *call, pg *page, rows []*connection) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.r.Context(), judgeTime)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(judges)
	for _, row := range rows {
		g.Go(func() error { row.judge(c.with(ctx)); return nil })
	}
	_ = g.Wait() // failures are shown in the affected rows
	if ctx.Err() != nil {
		pg.waited = time.Since(began)
	}
}

// judge resolves the connection's destination and sets the row's status from instance health, intentions and observed traffic.
func (row *connection) judge(c *call) {
	row.Reach = statusLabel{"none", "unknown"}
	if unnamed(row.Destination) || unnamed(row.Source) {
		row.Verdict = statusLabel{"none", "not identified"}
		return
	}
	s := c.Shares.Survey(c.r.Context(), steered.SurveyRequest{
		Service: row.Destination, Token: edge.Token(c.r), Datacenter: c.dc, Connect: true, Spelled: row.named,
	})
	row.Reach = reachOf(s)
	used := s.Used
	if len(used) == 0 {
		used = s.Targets[:min(1, len(s.Targets))] // the first target, after any redirects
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
			decision, _ := decideConnection(c, row.Source, t.Service) // on error the row shows "unknown"
			row.Deciders = append(row.Deciders, decider{t.Service, decision})
		}
	}
	row.Verdict = row.permission()
	worse := []statusLabel{row.Reach}
	if slices.ContainsFunc(row.Traffic, func(t proxy.PairStatus) bool { return t.Failing }) {
		worse = append(worse, statusLabel{"warning", "last connection failed"})
	}
	for _, v := range worse {
		if severity(v.State) < severity(row.Verdict.State) {
			row.Verdict = v
		}
	}
}

// unnamed reports whether name is one of the proxy's placeholders, such as "(unknown)".
func unnamed(name string) bool { return name == "" || strings.HasPrefix(name, "(") }

// permission combines the intention decisions in row.Deciders into one status.
func (row *connection) permission() statusLabel {
	v, denials := statusLabel{"passing", "allowed"}, 0
	for _, d := range row.Deciders {
		switch {
		case d.Decision == nil:
			v = statusLabel{"none", "unknown"}
		case d.Decision.OnTrial():
			v = statusLabel{"warning", "on trial"}
		case !d.Decision.Allowed:
			denials++
		}
	}
	switch denials {
	case 0:
		return v
	case len(row.Deciders):
		return statusLabel{"critical", denied}
	}
	return statusLabel{"critical", partlyDenied}
}

// reachOf returns a status that says whether s has instances that can accept connections.
func reachOf(s *steered.Survey) statusLabel {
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
	case s.Resort == steer.ResortBelow:
		return statusLabel{"warning", "too few healthy"}
	case healthy > 0 && s.Resort < steer.ResortLast && s.Stale:
		return statusLabel{"warning", "may be outdated"}
	case healthy > 0 && s.Resort < steer.ResortLast:
		return statusLabel{"passing", text(healthy) + " healthy"}
	case healthy == 0 && (s.Doubt != nil || s.Filtered):
		return statusLabel{"none", "unknown"}
	case healthy > 0 || failing > 0:
		return statusLabel{"critical", "no healthy instance"}
	case planned > 0:
		return statusLabel{"maintenance", "in maintenance"}
	}
	return statusLabel{"critical", "not in the mesh"}
}
