package view

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// Feeds, mirrors, relays and the on-disk cache treat all documents alike. A new kind of document needs:
//   - a field in changefeed.Document
//   - a Kind, with cases in Kind.String and Subject.Valid
//   - a case in each switch of this file
//   - a field in Peer that announces support, because a server ends a session that asks for an unsupported Kind

// PolicySubject returns the Subject for a service's mesh policy (changefeed.Policy). service may be catalog.AllServices.
func PolicySubject(service string) Subject { return Subject{KindPolicy, catalog.Fold(service)} }

// isDocument reports whether subscriptions of kind k carry a changefeed.Document.
func (k Kind) isDocument() bool {
	switch k {
	case KindPolicy, KindOwner, KindZones, KindZone, KindQueries:
		return true
	}
	return false
}

// documentSubject returns the subject of d. It returns the zero Subject if d, which may come from another process, is
// malformed.
func documentSubject(d *changefeed.Document) Subject {
	switch {
	case d == nil:
	case d.Policy != nil && *d == changefeed.Document{Policy: d.Policy}:
		if !slices.ContainsFunc(d.Policy.Entries, func(e *configentry.Entry) bool { return !e.Complete() }) {
			return PolicySubject(d.Policy.Service)
		}
	case d.Owner != nil && *d == changefeed.Document{Owner: d.Owner}:
		return Subject{KindOwner, d.Owner.Address}
	case d.Zones != nil && *d == changefeed.Document{Zones: d.Zones}:
		return ZonesSubject()
	case d.Zone != nil && *d == changefeed.Document{Zone: d.Zone}:
		return ZoneSubject(d.Zone.Name)
	case d.Queries != nil && *d == changefeed.Document{Queries: d.Queries}:
		return QueriesSubject()
	}
	return Subject{}
}

// document returns the part of d that the token may read, or nil.
func (f *Filter) document(d *changefeed.Document) *changefeed.Document {
	switch {
	case d == nil:
	case d.Policy != nil:
		return f.policy(d)
	case d.Owner != nil && (f.allowsAll() || f.Service(d.Owner.Service)):
		return d
	case d.Zones != nil:
		return f.zones(d)
	case d.Queries != nil && f.allowsAll() && !f.HidesQueries:
		return d
	case d.Zone != nil && (f.Zone == nil || f.Zone(d.Zone.Name)):
		return d
	}
	return nil
}

// policy filters d, a document with a service's mesh policy. It returns nil if the token may not read the service's intentions. For
// catalog.AllServices, it adds the ACL system's default (allow or deny), because that setting is not part of the replicated state.
func (f *Filter) policy(d *changefeed.Document) *changefeed.Document {
	switch service := d.Policy.Service; {
	case f.Intentions != nil && !f.Intentions(service):
		return nil
	case service != catalog.AllServices || !f.DefaultDeny:
		return d
	}
	p := *d.Policy
	p.ACLDeny = true
	return &changefeed.Document{Policy: &p}
}

// mayRelay reports whether a Relay may serve subscriptions of kind k. A Relay serves only data covered by the right to read all
// services and nodes, which excludes intentions and DNS zones. It checks the right to read prepared queries by itself.
func (k Kind) mayRelay() bool { return k != KindPolicy && !k.isZone() }

// Document looks up a document. An empty datacenter means the local one.
func (l *Local) Document(_ context.Context, datacenter string, s Subject) (*changefeed.Document, State, error) {
	return answer(l, datacenter, l.dir.documents.load, s, (*Filter).document)
}

// Document looks up a document, subscribing to it if necessary.
func (m *Mirror) Document(ctx context.Context, datacenter string, s Subject) (*changefeed.Document, State, error) {
	c, st, err := m.find(ctx, datacenter, s)
	return c.document, st, err
}

// documentChanges returns the changes that build d from scratch. The argument may be nil.
func documentChanges(d *changefeed.Document) []changefeed.Change {
	if d == nil {
		return nil
	}
	return []changefeed.Change{{Op: changefeed.DocumentSet, Document: d}}
}

// nextDocument returns the document that results from applying e. It returns old if the content is unchanged.
func nextDocument(old *changefeed.Document, e *Event) (now *changefeed.Document) {
	if n := len(e.Changes); n > 0 && e.Changes[n-1].Op == changefeed.DocumentSet {
		now = e.Changes[n-1].Document
	}
	if zoneOf(now) == nil && reflect.DeepEqual(old, now) {
		return old
	}
	return now
}

// weighDocument estimates the memory used by d from the length of its JSON encoding. A DNS zone counts as a small constant, because
// zones have separate size limits.
func weighDocument(d *changefeed.Document) int {
	if d.Zone != nil {
		return sizeNode
	}
	text, _ := json.Marshal(d) // the state has only documents that can be encoded
	return sizeNode + len(text)
}
