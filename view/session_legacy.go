package view

import (
	"encoding/json"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// This file converts to and from the format of release 0.2.0, which has no KindEndpoints, KindPolicy or KindOwner. That release
// sends and saves these kinds as services whose names begin with a NUL byte, with the payload inside the resolver.
//
// The legacy form is used in sessions with 0.2.0 agents, over gRPC, and in the name index. It is also used in the file of saved
// names, which a downgraded agent must be able to read. Other kinds are the same in both forms, so a reader always calls
// FromLegacy.

// legacyPrefix returns the prefix of the legacy names of a kind, or "" if the kind is not translated.
func legacyPrefix(k Kind) string {
	switch k {
	case KindEndpoints:
		return "\x00connect/"
	case KindPolicy:
		return "\x00policy/"
	case KindOwner:
		return "\x00owner/"
	}
	return ""
}

// Translated reports whether release 0.2.0 encodes s and its changes differently from the current release.
func (s Subject) Translated() bool { return legacyPrefix(s.Kind) != "" }

// ToLegacy returns s as release 0.2.0 names it.
func (s Subject) ToLegacy() Subject {
	if !s.Translated() {
		return s
	}
	return Subject{KindService, legacyPrefix(s.Kind) + s.Name}
}

// FromLegacy is the inverse of ToLegacy.
func (s Subject) FromLegacy() Subject {
	if s.Kind != KindService || !strings.HasPrefix(s.Name, "\x00") {
		return s
	}
	for _, k := range []Kind{KindEndpoints, KindPolicy, KindOwner} {
		if name, ok := strings.CutPrefix(s.Name, legacyPrefix(k)); ok && name != "" {
			return Subject{k, name}
		}
	}
	return s
}

// LegacyChange is the encoded form of a changefeed.Change. A change written by any release can be decoded into it.
type LegacyChange struct {
	changefeed.Change
	Resolver *legacyResolver `cbor:",omitempty"` // hides Change.Resolver
}

type legacyResolver struct {
	catalog.Resolver
	Mesh *legacyMesh `cbor:",omitempty"`
}

// legacyMesh has the fields of changefeed.Mesh, Policy and Owner.
type legacyMesh struct {
	Service          string
	Virtual          string           `cbor:",omitempty"`
	ConnectTimeout   time.Duration    `cbor:",omitempty"`
	Routing          *catalog.Routing `cbor:",omitempty"` // ignored by release 0.2.0
	Entries          string           `cbor:",omitempty"` // a JSON list of config entries
	DefaultIntention string           `cbor:",omitempty"`
	ACLDeny          bool             `cbor:",omitempty"`
}

// ToLegacy returns a subject and its changes in the form of release 0.2.0.
func ToLegacy(s Subject, changes []changefeed.Change) (Subject, []LegacyChange) {
	var out []LegacyChange
	for _, c := range changes {
		old := LegacyChange{Change: c}
		switch {
		case c.Resolver != nil:
			old.Resolver = &legacyResolver{Resolver: *c.Resolver}
		case s.Translated() && c.Instance == nil:
			old = legacyPayload(c)
			old.Resolver.Service = s.ToLegacy().Name
		}
		out = append(out, old)
	}
	return s.ToLegacy(), out
}

// legacyPayload wraps a change of a Mesh or a Document in a resolver without a name.
func legacyPayload(c changefeed.Change) LegacyChange {
	r := new(legacyResolver)
	switch {
	case c.Op == changefeed.MeshSet:
		if c.Mesh.Resolver != nil {
			r.Resolver = *c.Mesh.Resolver
		}
		r.Mesh = &legacyMesh{Service: c.Mesh.Service, Virtual: c.Mesh.Virtual, ConnectTimeout: c.Mesh.ConnectTimeout, Routing: c.Mesh.Routing}
	case c.Op != changefeed.DocumentSet:
		return LegacyChange{changefeed.Change{Op: changefeed.ResolverGone}, r}
	case c.Document.Policy != nil:
		p := c.Document.Policy
		text, _ := json.Marshal(append([]*configentry.Entry{}, p.Entries...)) // on error, text is empty and proxies fail closed
		r.Mesh = &legacyMesh{Service: p.Service, Entries: string(text), DefaultIntention: p.DefaultIntention, ACLDeny: p.ACLDeny}
	default:
		r.Mesh = &legacyMesh{Service: c.Document.Owner.Service}
	}
	return LegacyChange{changefeed.Change{Op: changefeed.ResolverSet}, r}
}

// FromLegacy is the inverse of ToLegacy. Input that is already in the current form is returned unchanged.
func FromLegacy(old Subject, changes []LegacyChange) (Subject, []changefeed.Change) {
	s := old.FromLegacy()
	if len(changes) == 0 {
		return s, nil
	}
	out := make([]changefeed.Change, len(changes))
	for i, c := range changes {
		out[i] = c.Change
		switch {
		case c.Resolver == nil:
		case s == old:
			out[i].Resolver = &c.Resolver.Resolver
		default:
			out[i] = c.payload(s)
		}
	}
	return s, out
}

// payload extracts the Mesh or Document change for s from c's resolver. An unreadable payload counts as a deletion, so that proxies
// fail closed.
func (c LegacyChange) payload(s Subject) changefeed.Change {
	m := c.Resolver.Mesh
	set := c.Op == changefeed.ResolverSet && m != nil
	if !set {
		m = new(legacyMesh)
	}
	d := new(changefeed.Document)
	switch s.Kind {
	case KindEndpoints:
		if !set {
			return changefeed.Change{Op: changefeed.MeshGone, Mesh: &changefeed.Mesh{Service: s.Name}}
		}
		r := c.Resolver.Resolver
		r.Service = s.Name
		mesh := &changefeed.Mesh{Service: s.Name, Virtual: m.Virtual, ConnectTimeout: m.ConnectTimeout, Resolver: &r, Routing: m.Routing}
		return changefeed.Change{Op: changefeed.MeshSet, Mesh: mesh}
	case KindPolicy:
		d.Policy = &changefeed.Policy{Service: s.Name, DefaultIntention: m.DefaultIntention, ACLDeny: m.ACLDeny}
		if json.Unmarshal([]byte(m.Entries), &d.Policy.Entries) != nil {
			set, d.Policy.Entries = false, nil
		}
	default:
		d.Owner = &changefeed.Owner{Address: s.Name, Service: m.Service}
	}
	if !set {
		return changefeed.Change{Op: changefeed.DocumentGone, Document: d}
	}
	return changefeed.Change{Op: changefeed.DocumentSet, Document: d}
}

// legacyEvent is an Event in the format of release 0.2.0, as sent on a Stream.
type legacyEvent struct {
	Event
	Changes []LegacyChange // hides Event.Changes
}

func sendLegacy(c Stream, e Event) error {
	if !e.Subject.Translated() {
		return c.Send(e)
	}
	old := legacyEvent{Event: e}
	old.Subject, old.Changes = ToLegacy(e.Subject, e.Changes)
	return c.Send(old)
}
