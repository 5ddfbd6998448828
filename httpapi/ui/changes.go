package ui

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/revisions"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/history"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

type changesData struct {
	filters
	pager
	Spans, Kinds []choice
	Span         string // the chosen one of Spans
	Rows         []changeRow
	Since        time.Time // start of the changes in memory; zero if they cover the whole requested period
	Tokens       bool      // the reader may see which tokens made the changes
	Notes        warning.List
	Machines     machineFold
	At           time.Time // the chosen moment, or zero
	Failing      []history.FailureEntry
	Gaps         []history.Gap
}

// read fetches the change history. If d.Tokens is set, it tries the leader first, because only the leader knows which token made
// each change. In all other cases, and as a fallback, any server answers.
func (d *changesData) read(c *call, pg *page, s revisions.Selection) (*revisions.Timeline, error) {
	if d.Tokens && !c.lacksLeader() {
		ctx, cancel := rpc.WithTimeout(c.r.Context(), probeTimeout)
		defer cancel()
		s.ReadOptions = c.current()
		if out, err := revisions.ReadTimeline(ctx, c.Caller, s); err == nil && out.Unread == nil && ctx.Err() == nil {
			return out, nil
		}
	}
	s.ReadOptions = c.options()
	out, err := revisions.ReadTimeline(c.r.Context(), c.Caller, s)
	pg.Leaderless = err == nil && out.Consistency == rpc.Stale && !out.KnownLeader
	return out, err
}

// momentOf returns the time in the parameter "at", or zero. The script adds the browser's offset from UTC to what was typed.
func momentOf(c *call) (time.Time, error) {
	text := c.q.Get("at")
	for _, layout := range []string{"2006-01-02T15:04Z07:00", time.RFC3339} {
		if at, err := time.Parse(layout, text+cmp.Or(c.q.Get("zone"), "Z")); err == nil {
			return at, revisions.Selection{At: at}.CheckTimes()
		}
	}
	if text != "" {
		return time.Time{}, fault.Newf(fault.Invalid, "The parameter \"at\" must be a time such as 2026-03-01T14:02.")
	}
	return time.Time{}, nil
}

// addRecord takes the failures and the gaps from what the server has answered.
func (d *changesData) addRecord(t *revisions.Timeline) {
	const maxGaps = 5
	d.Notes = t.Warnings
	if t.Unread != nil {
		d.Notes.Addf("DNS zones and earlier changes are missing, because the history could not be read: %v", t.Unread)
	}
	if t.Excerpt == nil {
		d.Notes.Addf("the server that has answered keeps no record of health, so it lists only what has changed since its start; upgrade it")
		d.At = time.Time{}
		return
	}
	d.Gaps = t.Excerpt.Gaps[:min(len(t.Excerpt.Gaps), maxGaps)]
	if t.Excerpt.More {
		d.Notes.Addf("only %d changes are listed; choose a time, a kind or a name", rpc.MaxListed)
	}
	for _, f := range t.Excerpt.Failures {
		d.Failing = append(d.Failing, f.AsEntry())
	}
}

type changeRow struct {
	*history.Change
	Link     string
	Revision string // the ID in the lasting history, or ""
	Undoable bool   // the row offers an undo
	Undoes   bool   // the change is itself an undo
	Author   history.Author
	Steps    int // the number of rows that were folded into this one
}

func (r changeRow) isInvitation() bool {
	return r.Kind == history.Object && r.ID == trust.KindInvitations
}

func (r changeRow) isUnnamedCheck() bool {
	return r.Kind == history.Check && history.HasDefaultName(r.Name, r.Service)
}

// Noun returns the kind of object that changed.
func (r changeRow) Noun() string {
	switch {
	case r.Kind == history.Object && r.ID == trust.KindMachines:
		return "machine"
	case r.isInvitation():
		return "invitation"
	case r.Kind == history.Zone, r.Kind == history.Record:
		return "DNS " + string(r.Kind)
	case r.Kind == history.Drain, r.isUnnamedCheck():
		return string(r.Kind) + " of"
	case r.Kind == history.Config, r.Kind == history.Object:
		return r.ID
	}
	return string(r.Kind)
}

// Title returns the name of the object that changed.
func (r changeRow) Title() string {
	switch {
	case r.Machine != nil:
		return r.Node
	case r.isUnnamedCheck():
		return r.Service
	case r.Kind == history.Drain:
		return drainTitle(r.Name)
	case r.Kind == history.Record: // Name is the DNS zone, and Detail lists the record sets
		return cmp.Or(r.Detail, "in "+r.Name)
	}
	return cmp.Or(r.Name, r.ID)
}

// Did returns the verb that describes the change.
func (r changeRow) Did() string {
	if r.Machine == nil {
		return r.Verb
	}
	return cmp.Or(map[string]string{history.Created: "enrolled", history.Deleted: "revoked"}[r.Verb], r.Verb)
}

// Observed describes the new state of a name, a leader or a datacenter, and is empty for other changes.
func (r changeRow) Observed() string {
	if !r.Kind.IsObserved() {
		return ""
	}
	return r.AsEntry().State()
}

// Token returns the beginning of the accessor ID of the token that made the change.
func (r changeRow) Token() string { return shortAccessor(r.Accessor) }

// choices builds the options of a drop-down menu from alternating values and titles.
func choices(chosen string, pairs ...string) (all []choice) {
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, choice{pair[0], pair[1], pair[0] == chosen})
	}
	return all
}

// changes loads the datacenter's recent change history.
func changes(c *call, pg *page) error {
	pg.Title, pg.interval = "Changes", serversInterval
	span, kind := cmp.Or(c.q.Get("last"), "1h"), c.q.Get("kind")
	last, err := time.ParseDuration(span)
	if err != nil || last <= 0 {
		return fault.Newf(fault.Invalid, "The parameter \"last\" must be a duration such as 10m.")
	}
	d := &changesData{
		filters: filtersOf(c),
		Spans:   choices(span, "10m", "last 10 minutes", "1h", "last hour", "24h", "last day", "168h", "last week", "720h", "last 30 days"),
		Kinds: choices(kind, "", "everything", "check", "checks", "instance",
			"instances", "node", "nodes", "name", "names", "leader", "leaders", "datacenter", "datacenters",
			"key", "keys", "session", "sessions",
			"config", "config entries, intentions", "query", "queries", "drain", "drains",
			"zone", "DNS zones", "record", "DNS records", "tsig-key", "TSIG keys", "object", "machines, invitations",
			"token", "tokens", "policy", "policies", "role", "roles"),
	}
	pg.Data = d
	d.Tokens = c.Settings().ACLs && c.allowed(acl.ACL, "", acl.Read)
	if d.At, err = momentOf(c); err != nil {
		return err
	}
	out, err := d.read(c, pg, revisions.Selection{
		Last: last, At: d.At, Kind: history.Kind(kind), Search: d.Search, Service: c.q.Get("service"), Node: c.q.Get("node"),
	})
	if err != nil {
		return err
	}
	if from := cmp.Or(d.At, out.Now.Add(-last)); out.Since.After(from) && (out.Excerpt == nil || !history.Kind(kind).IsHealth()) {
		d.Since = out.Since
	}
	d.addRecord(out)
	var rows []changeRow
	for _, r := range out.Rows {
		row := changeRow{Change: r.Change}
		if e := r.Revision; e != nil {
			row.Revision, row.Author, row.Undoes = e.ID.String(), e.Author, e.Undoes.Number != 0
			row.Undoable = e.Versioned && e.Author.Via != history.ViaServers // the servers need what they create, such as built-in policies
		}
		rows = append(rows, row)
	}
	nameTokens(rows)
	if d.Search+c.q.Get("service")+c.q.Get("node") == "" && kind == "" {
		rows = foldEnrolments(rows)
	}
	if d.Search == "" {
		rows, d.Machines = foldMachineChanges(c, rows)
	}
	d.Span = span
	d.Rows, d.pager = paginate(c, rows, servicesPerPage)
	for i, row := range d.Rows {
		d.Rows[i].Link = c.changeLink(row.Change)
	}
	return nil
}

// nameTokens fills in each row's token name from other rows with the same token. Only the lasting history records these names.
func nameTokens(rows []changeRow) {
	names := map[string]string{}
	for _, r := range slices.Backward(rows) {
		if r.Kind == history.Token {
			names[r.ID] = r.Name
		}
		if r.Author.Name != "" {
			names[r.Accessor] = r.Author.Name
		}
	}
	for i, r := range rows {
		if r.Accessor != "" {
			rows[i].Author.Name = cmp.Or(r.Author.Name, names[r.Accessor])
		}
	}
}

// changeLink returns the URL of the changed object's page, or "" if the object was deleted or has no page.
func (c *call) changeLink(change *history.Change) string {
	if change.Machine != nil && change.Verb != history.Deleted {
		return c.link(cmp.Or(change.Machine.Datacenter, c.dc), "nodes", change.Node)
	}
	if change.Verb == history.Deleted || change.Kind == history.Drain || change.Kind == history.Object {
		return ""
	}
	switch change.Kind {
	case history.TSIGKey, history.Leader, history.Datacenter:
		return ""
	case history.Zone, history.Record:
		return c.link(c.dc, "zones", change.Name)
	case history.Key:
		return c.keyLink(c.dc, change.Name)
	case history.Session:
		return c.sessionLink(change.ID)
	case history.Config:
		return c.link(c.dc, "config", change.ID, change.Name)
	case history.Query:
		return c.link(c.dc, "queries", change.ID)
	case history.Token, history.Role:
		return c.link(c.dc, "acls", string(change.Kind)+"s", change.ID)
	case history.Policy:
		return c.link(c.dc, "acls", "policies", change.ID)
	}
	if change.Service != "" {
		return c.link(c.dc, "services", change.Service)
	}
	return c.link(c.dc, "nodes", change.Node)
}

// readTimes fetches the timestamps of the given raft indexes for page.When. If that fails, the
// page shows the raw indexes instead.
func readTimes(c *call, pg *page, indexes ...uint64) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.HistoryList, &rpc.HistoryRequest{ReadOptions: c.options(), Indexes: indexes})
	if err != nil || len(out.Moments) != len(indexes) {
		return
	}
	pg.times = make(map[uint64]history.Moment, len(indexes))
	for i, index := range indexes {
		pg.times[index] = out.Moments[i]
	}
}

// indexTime pairs a raft index with the time at which it was written.
type indexTime struct {
	history.Moment
	Index uint64
}

// When returns the time of an index that was passed to readTimes.
func (pg *page) When(index uint64) indexTime { return indexTime{pg.times[index], index} }
