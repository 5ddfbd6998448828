package revisions

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// maxGapWarnings is the number of gaps that get a warning each.
const maxGapWarnings = 5

// timeline serves a list with any of the parameters health, until and at. in holds the other parameters.
func (h handlers) timeline(w http.ResponseWriter, r *http.Request, in *rpc.RevisionListRequest) (any, error) {
	s := Selection{
		ReadOptions: in.ReadOptions, Last: cmp.Or(in.Since, history.MaxAge), Kind: in.Kind, Search: in.Search,
		Limit: cmp.Or(in.Limit, rpc.MaxListed), OnlyHealth: true,
	}
	health, badHealth := edge.Bool(r, "health")
	until, badUntil := timeOf(r, "until")
	at, badAt := timeOf(r, "at")
	format, badOffset := timeFormat(r)
	s.Until, s.At, health = until, at, health || !at.IsZero() || in.Kind.IsHealth()
	if err := cmp.Or(badHealth, badUntil, badAt, badOffset, s.check(in.Since)); err != nil {
		return nil, err
	}
	t, err := ReadTimeline(r.Context(), h.Caller, s)
	switch {
	case err != nil:
		return nil, err
	case t.Excerpt == nil:
		return nil, fault.Newf(fault.Invalid, "the server that has answered keeps no record of health: upgrade all servers of the datacenter")
	case t.Unread != nil:
		return nil, t.Unread
	}
	entries := []history.Entry{}
	for _, row := range t.Rows {
		if health || row.Revision != nil {
			entries = append(entries, row.Entry())
		}
	}
	if health {
		if at.IsZero() && len(entries) > s.Limit {
			entries, t.Excerpt.More = entries[:s.Limit], true
		}
		t.Warnings = append(t.Warnings, warningsOf(t.Excerpt, s, format)...)
	}
	t.Warnings.AddTo(w.Header())
	w.Header().Set(history.TimelineHeader, "true")
	if at.IsZero() {
		return entries, nil
	}
	scene := history.Scene{Datacenter: cmp.Or(in.Datacenter, h.Settings().Datacenter), At: at.UTC(), Failing: []history.FailureEntry{}, Changes: entries}
	for _, f := range t.Excerpt.Failures {
		scene.Failing = append(scene.Failing, f.AsEntry())
	}
	return scene, nil
}

// check refuses a selection that could only give an empty list, which would read as "nothing has failed".
func (s Selection) check(since time.Duration) error {
	kinds := slices.Concat(history.LastingKinds(), history.HealthKinds())
	switch moment := cmp.Or(s.At, s.Until); {
	case s.Kind != "" && !slices.Contains(kinds, s.Kind):
		return edge.BadRequest(fmt.Sprintf("the history has no kind %.40q: choose one of %v", s.Kind, kinds))
	case !s.At.IsZero() && (since != 0 || !s.Until.IsZero()):
		return edge.BadRequest("at cannot be combined with since or until")
	case s.CheckTimes() != nil:
		return edge.BadRequest(s.CheckTimes().Error())
	case !moment.IsZero() && time.Since(moment) > s.Last:
		return edge.BadRequest("until is before since: both count from now")
	}
	return nil
}

// CheckTimes refuses a time about which the record can say nothing.
func (s Selection) CheckTimes() error {
	const clockSkew = time.Minute
	switch moment := cmp.Or(s.At, s.Until); {
	case time.Until(s.At) > clockSkew:
		return fault.Newf(fault.Invalid, "the time is in the future: check the date and the time zone")
	case !moment.IsZero() && time.Since(moment) > history.MaxAge:
		return fault.Newf(fault.Invalid, "the time is more than 30 days ago, and the history keeps nothing that long")
	}
	return nil
}

func warningsOf(e *history.Excerpt, s Selection, format func(time.Time) string) (l warning.List) {
	if e.More {
		l.Addf("only a part is shown, because the limit is %d: raise it, or choose a time, a kind or a name", s.Limit)
	}
	for _, g := range e.Gaps[:min(len(e.Gaps), maxGapWarnings)] {
		l.Addf("%s", g.Describe(format))
	}
	if more := len(e.Gaps) - maxGapWarnings; more > 0 {
		l.Addf("the record has %d earlier gaps: choose an earlier time to see them", more)
	}
	return l
}

func timeOf(r *http.Request, parameter string) (t time.Time, err error) {
	if q := r.URL.Query(); q.Has(parameter) {
		if t, err = time.Parse(time.RFC3339, q.Get(parameter)); err != nil {
			return t, edge.BadRequest(fmt.Sprintf("%s is %.40q: give an RFC 3339 time such as 2026-03-01T14:02:00Z", parameter, q.Get(parameter)))
		}
	}
	return t, nil
}

// timeFormat returns the format for the times in warnings. They are in UTC, unless the request has the offset of the reader's zone.
func timeFormat(r *http.Request) (func(time.Time) string, error) {
	zone, layout := time.UTC, time.DateTime+" MST"
	if text := r.URL.Query().Get("utc-offset"); text != "" {
		seconds, err := strconv.ParseInt(text, 10, 18)
		if err != nil {
			return nil, edge.BadRequest(fmt.Sprintf("utc-offset is %.40q: give the seconds east of UTC, such as 3600", text))
		}
		zone, layout = time.FixedZone("", int(seconds)), time.DateTime
	}
	return func(t time.Time) string { return t.In(zone).Format(layout) }, nil
}
