package ui

import (
	"cmp"
	"slices"
	"time"

	"consul.internal/acl"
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
	Since        time.Time // start of the recorded history; zero if it covers the whole requested period
	Tokens       bool      // the reader may see which tokens made the changes
	Notes        warning.List
	Machines     machineFold
}

// read fetches the change history. If d.Tokens is set, it tries the leader first, because only the leader knows which token made
// each change. In all other cases, and as a fallback, any server answers.
func (d *changesData) read(c *call, pg *page, in rpc.HistoryRequest) (*rpc.HistoryReply, error) {
	if d.Tokens && !c.lacksLeader() {
		ctx, cancel := rpc.WithTimeout(c.r.Context(), probeTimeout)
		defer cancel()
		in.ReadOptions = c.current()
		if out, err := rpc.Call(ctx, c.Caller, rpc.HistoryList, new(in)); err == nil {
			return out, nil
		}
	}
	in.ReadOptions = c.options()
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.HistoryList, &in)
	pg.Leaderless = err == nil && out.Consistency == rpc.Stale && !out.KnownLeader
	return out, err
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
	return r.Kind == history.Check && hasDefaultName(r.Name, r.Service)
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
			"instances", "node", "nodes", "key", "keys", "session", "sessions",
			"config", "config entries, intentions", "query", "queries", "drain", "drains",
			"zone", "DNS zones", "record", "DNS records", "tsig-key", "TSIG keys", "object", "machines, invitations",
			"token", "tokens", "policy", "policies", "role", "roles"),
	}
	pg.Data = d
	d.Tokens = c.Settings().ACLs && c.allowed(acl.ACL, "", acl.Read)
	out, err := d.read(c, pg, rpc.HistoryRequest{
		Last: last, Kind: history.Kind(kind),
		Search: d.Search, Service: c.q.Get("service"), Node: c.q.Get("node"),
	})
	if err != nil {
		return err
	}
	if out.Now.Sub(out.Since) < last {
		d.Since = out.Since
	}
	rows, lasting := d.readRevisions(c, last, history.Kind(kind))
	for _, change := range out.Changes {
		if !lasting || !change.Lasting {
			rows = append(rows, changeRow{Change: change})
		}
	}
	slices.SortStableFunc(rows, func(a, b changeRow) int { return b.At.Compare(a.At) })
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
	case history.TSIGKey:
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
