package view

import (
	"encoding/json"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// This file converts subjects and changes to and from their stored form. The file of saved names uses that form, and so do the
// hashes in the name index and in full copies. It must not change, because an agent reads the files of earlier releases, and
// agents of different releases compare the hashes.
//
// The stored form has no KindEndpoints, KindPolicy or KindOwner. It represents these kinds as services whose names begin with a NUL
// byte, with the payload inside the resolver. Other kinds are the same in both forms, so a reader always calls FromStored.

// storedPrefix returns the prefix of the stored names of a kind, or "" if the kind is not translated.
func storedPrefix(k Kind) string {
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

// isTranslated reports whether the stored form of s and its changes differs from the form in memory.
func (s Subject) isTranslated() bool { return storedPrefix(s.Kind) != "" }

// ToStored returns the stored form of s.
func (s Subject) ToStored() Subject {
	if !s.isTranslated() {
		return s
	}
	return Subject{KindService, storedPrefix(s.Kind) + s.Name}
}

// FromStored is the inverse of ToStored.
func (s Subject) FromStored() Subject {
	if s.Kind != KindService || !strings.HasPrefix(s.Name, "\x00") {
		return s
	}
	for _, k := range []Kind{KindEndpoints, KindPolicy, KindOwner} {
		if name, ok := strings.CutPrefix(s.Name, storedPrefix(k)); ok && name != "" {
			return Subject{k, name}
		}
	}
	return s
}

// StoredChange is the encoded form of a changefeed.Change. A change written by any release can be decoded into it.
type StoredChange struct {
	changefeed.Change
	Resolver *storedResolver `cbor:",omitempty"` // hides Change.Resolver
}

type storedResolver struct {
	catalog.Resolver
	Mesh *storedMesh `cbor:",omitempty"`
}

// storedMesh has the fields of changefeed.Mesh, Policy and Owner.
type storedMesh struct {
	Service          string
	Virtual          string           `cbor:",omitempty"`
	ConnectTimeout   time.Duration    `cbor:",omitempty"`
	Routing          *catalog.Routing `cbor:",omitempty"`
	Entries          string           `cbor:",omitempty"` // a JSON list of config entries
	DefaultIntention string           `cbor:",omitempty"`
	ACLDeny          bool             `cbor:",omitempty"`
}

// ToStored returns a subject and its changes in the stored form.
func ToStored(s Subject, changes []changefeed.Change) (Subject, []StoredChange) {
	var out []StoredChange
	for _, c := range changes {
		old := StoredChange{Change: c}
		switch {
		case c.Resolver != nil:
			old.Resolver = &storedResolver{Resolver: *c.Resolver}
		case s.isTranslated() && c.Instance == nil:
			old = storedPayload(c)
			old.Resolver.Service = s.ToStored().Name
		}
		out = append(out, old)
	}
	return s.ToStored(), out
}

// storedPayload wraps a change of a Mesh or a Document in a resolver without a name.
func storedPayload(c changefeed.Change) StoredChange {
	r := new(storedResolver)
	switch {
	case c.Op == changefeed.MeshSet:
		if c.Mesh.Resolver != nil {
			r.Resolver = *c.Mesh.Resolver
		}
		r.Mesh = &storedMesh{Service: c.Mesh.Service, Virtual: c.Mesh.Virtual, ConnectTimeout: c.Mesh.ConnectTimeout, Routing: c.Mesh.Routing}
	case c.Op != changefeed.DocumentSet:
		return StoredChange{changefeed.Change{Op: changefeed.ResolverGone}, r}
	case c.Document.Policy != nil:
		p := c.Document.Policy
		text, _ := json.Marshal(append([]*configentry.Entry{}, p.Entries...)) // on error, text is empty and proxies fail closed
		r.Mesh = &storedMesh{Service: p.Service, Entries: string(text), DefaultIntention: p.DefaultIntention, ACLDeny: p.ACLDeny}
	default:
		r.Mesh = &storedMesh{Service: c.Document.Owner.Service}
	}
	return StoredChange{changefeed.Change{Op: changefeed.ResolverSet}, r}
}

// FromStored is the inverse of ToStored. Input that is already in the current form is returned unchanged.
func FromStored(old Subject, changes []StoredChange) (Subject, []changefeed.Change) {
	s := old.FromStored()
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
func (c StoredChange) payload(s Subject) changefeed.Change {
	m := c.Resolver.Mesh
	set := c.Op == changefeed.ResolverSet && m != nil
	if !set {
		m = new(storedMesh)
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
