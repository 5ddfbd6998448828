package view

import (
	"context"
	"time"

	"consul.internal/model/changefeed"
	"consul.internal/model/query"
)

// Every mirror follows the list of prepared queries, so that the agent can execute them from its own views. The list is absent if there
// are none, if the token may not read them, and in a followed Consul cluster. It is withheld if it is too large, or the server too old.

// QueriesSubject returns the Subject for the list of prepared queries.
func QueriesSubject() Subject { return Subject{Kind: KindQueries} }

// noQueriesSubject stands for QueriesSubject at a server that does not know its kind. No node has that name.
func noQueriesSubject() Subject { return Subject{KindNode, "\x00queries"} }

// queryFollower keeps a mirror subscribed to the list. The caller of each method holds the mirror's mu.
type queryFollower struct {
	enabled bool // MirrorConfig.Queries
	entries *entryTable

	list  *entry    // holds one pin; nil before the first subscription
	asked time.Time // when subscribe has last asked for the list

	former *query.List          // of the former clusters, while the list is kept
	merged *changefeed.Document // the last result of listNew
	latest string               // the cluster whose queries listNew has added to merged
}

// subscribe starts a permanent subscription to the list, if there is none.
func (f *queryFollower) subscribe() {
	if !f.enabled || (f.list != nil && f.list.subscribed.Load()) {
		return
	}
	f.asked = time.Now()
	if e, err := f.entries.want(QueriesSubject()); err == nil && e != f.list { // on error, a later heartbeat retries
		e.pins++
		f.entries.expect(e)
		f.list = e
	}
}

// listNew adds the queries of the present cluster to a kept list. It returns any entries that exceed the budget.
func (f *queryFollower) listNew(e *entry) []*entry {
	if e != f.list {
		return nil
	}
	old := e.value.Load()
	if cluster := e.actual.position.Cluster; old.document != f.merged || cluster != f.latest {
		if e.actual.absent() {
			return nil
		}
		f.former, f.latest = queriesOf(old.document), cluster
	}
	both := *old
	f.merged = &changefeed.Document{Queries: queriesOf(e.actual.document).WithMissing(f.former)}
	both.document = f.merged
	return f.entries.setValue(e, old, &both)
}

// Queries returns the list of prepared queries, or nil. It waits only for a new subscription at a server of the own datacenter, which
// relays a remote list from memory.
func (m *Mirror) Queries(ctx context.Context) (*query.List, State) {
	if e := m.entries.lookup.others.load(QueriesSubject()); e == nil && m.cfg.Relayed {
		m.awaitQueries(ctx)
	}
	e, now := m.entries.lookup.others.load(QueriesSubject()), time.Now()
	if e == nil {
		return nil, State{}
	}
	e.touch(now)
	v := e.value.Load()
	return queriesOf(v.document), m.stateAt(v, now)
}

func (m *Mirror) awaitQueries(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.queries.list; e != nil {
		ctx, cancel := context.WithDeadline(ctx, e.since.Add(noWaitTimeout))
		defer cancel()
		if ctx.Err() == nil {
			_, _ = m.await(ctx, e, time.Time{}, func(*value) bool { return true }) // without the list, a server executes the query
		}
	}
}

// Queries is like Mirror.Queries.
func (l *Local) Queries(ctx context.Context) (*query.List, State) {
	d, st, _ := l.Document(ctx, "", QueriesSubject()) // d is nil after an error
	return queriesOf(d), st
}

func isWithheld(d *changefeed.Document) bool { return queriesOf(d) != nil && d.Queries.Withheld }

func queriesOf(d *changefeed.Document) *query.List {
	if d == nil {
		return nil
	}
	return d.Queries
}

// queriesRefusal returns the event that refuses the list to a relay's subscriber whose token may read the names, or nil. The caller
// holds mu, which is released while the token is resolved.
func (d *downstream) queriesRefusal(ctx context.Context, secret string) *Event {
	for d.cfg.CheckSecret && secret != d.upstream.secret {
		rights := d.rightsVersion
		d.mu.Unlock()
		ok := d.cfg.ReadsQueries != nil && d.cfg.ReadsQueries(ctx, d.cfg.Datacenter, secret)
		d.mu.Lock()
		switch {
		case rights != d.rightsVersion: // the ACLs have changed meanwhile
		case ok:
			return nil
		default:
			return &Event{End: EndDenied}
		}
	}
	return nil
}
