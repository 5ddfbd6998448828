package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/judge/model"
)

// This file compares the record of health with the committed catalogs, for names that have no failover.

const (
	// recordedOutage is the shortest outage that the record must have.
	recordedOutage = 10 * time.Second
	// recordLag is how late a row may be: a server notes a gap when it is 5 s behind, and looks once a second.
	recordLag = 7 * time.Second
)

// spell is a time in which a name always had an answer, or never.
type spell struct {
	from, until time.Duration
	answered    bool
}

func (w *world) judgeRecords() {
	for dc := range w.layout.datacenters() {
		states := w.recordedStates(dc)
		if len(states) == 0 {
			continue
		}
		for _, m := range w.servers(dc) {
			for _, service := range []string{"web", "db", "job", model.PresenceService} {
				w.judgeRecord(m, service, states)
			}
		}
	}
}

// recordedStates returns the states of a datacenter since its last restore, or nil if it may have had two histories.
func (w *world) recordedStates(dc model.Datacenter) []model.Catalog {
	w.mu.Lock()
	var since time.Duration
	for _, c := range w.record.Catalogs[dc] {
		if c.Restored {
			since = c.At + afterRestore
		}
	}
	w.mu.Unlock()
	states := w.catalogsSince(dc, since)
	if len(states) > 0 {
		states[0].At = since
	}
	return states
}

func (w *world) judgeRecord(m *machine, service string, states []model.Catalog) {
	agent, asked := w.running(m), w.now()
	if agent == nil {
		return
	}
	token := mayAll.secret()
	if agent.branch != dc1 {
		token = localSecret(agent.branch, token)
	}
	in := &rpc.HistoryRequest{Last: history.MaxAge, Kind: history.Name, Service: service, Window: new(history.Window)}
	in.Token, in.Consistency = token, rpc.Stale
	out, err := rpc.Call(w.t.Context(), agent.Caller, rpc.HistoryList, in)
	if err != nil || out.Excerpt.More {
		w.fail(Failure{Recorded, fmt.Sprintf("%s does not give its whole record of %s: %v", m, service, err)})
		return
	}
	for _, tag := range []string{"", "main", "spare"} {
		rows := slices.DeleteFunc(slices.Clone(out.Excerpt.Changes), func(c *history.Change) bool { return c.ID != tag })
		slices.Reverse(rows)
		if err := w.compareRecord(rows, out.Excerpt.Gaps, spellsOf(states, service, tag, asked)); err != nil {
			var text strings.Builder
			for _, c := range rows {
				fmt.Fprintf(&text, "%s %s (inexact: %t)\n", model.Clock(c.At.Sub(w.began)), c.Verb, c.Inexact)
			}
			w.fail(Failure{Recorded, fmt.Sprintf("the record at %s of %s with the tag %q: %v\n%sgaps: %v", m, service, tag, err, &text, out.Excerpt.Gaps)})
		}
	}
}

func spellsOf(states []model.Catalog, service, tag string, end time.Duration) (all []spell) {
	for _, c := range states {
		answered := slices.ContainsFunc(c.Healthy[service], func(i model.Instance) bool { return tag == "" || i.Tag == tag })
		if n := len(all); n == 0 || all[n-1].answered != answered {
			if n > 0 {
				all[n-1].until = c.At
			}
			all = append(all, spell{c.At, end, answered})
		}
	}
	return all
}

// compareRecord returns an error unless the rows of a name, oldest first, agree with its spells.
func (w *world) compareRecord(rows []*history.Change, gaps []history.Gap, spells []spell) error {
	hasGap := func(from, until time.Duration) bool {
		return slices.ContainsFunc(gaps, func(g history.Gap) bool {
			return (g.Until.IsZero() || g.Until.After(w.began.Add(from))) && g.From.Before(w.began.Add(until))
		})
	}
	seen := time.Duration(-1) // when every server has last known the name as answered
	for _, s := range spells {
		settled, answered := s.from+recordLag, true
		for _, c := range rows {
			switch at := c.At.Sub(w.began); {
			case at <= settled:
				answered = c.To == catalog.Passing
			case at < s.until && !c.Inexact && (c.To == catalog.Passing) != s.answered:
				return fmt.Errorf("it says %q at %s, within %+v", c.Verb, model.Clock(at), s)
			}
		}
		// A name that has vanished in a gap gets no row, and a row from before a gap may lack its successor until the gap ends.
		since := seen
		if s.answered {
			since = s.from
		}
		if s.until-s.from >= recordedOutage && seen >= 0 && !hasGap(since-recordLag, settled) {
			if answered != s.answered {
				return fmt.Errorf("it lacks the change at %s, which begins %+v", model.Clock(s.from), s)
			}
			w.countJudged(Recorded)
		}
		if s.answered && s.until > settled {
			seen = s.until
		}
	}
	return nil
}
