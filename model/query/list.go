package query

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"slices"
	"strings"

	"consul.internal/model/catalog"
)

// MaxListBytes limits the size of a List, because each change sends it to all agents. It holds about 1,500 ordinary queries.
const MaxListBytes = 256 << 10

// List is what agents know of a datacenter's prepared queries. It has no secrets, and is immutable.
type List struct {
	Queries []Listed `cbor:",omitempty"`
	// Withheld is set in place of Queries if the datacenter may have some, but does not push them.
	Withheld bool `cbor:",omitempty"`
}

// Listed is a query without its ID, session and token.
type Listed struct {
	Key [16]byte // the hash of the ID, which would suffice to execute the query with its token
	// AtServer is set for a query with a token, or without a name. Only its name and the type of its template are listed.
	AtServer bool     `cbor:",omitempty"`
	Name     string   `cbor:",omitempty"`
	Template Template `cbor:",omitzero"`
	Service  Service  `cbor:",omitzero"`
	DNS      DNS      `cbor:",omitzero"`
}

// Query returns the definition, which is complete unless AtServer is set.
func (l *Listed) Query() *Query {
	return &Query{Name: l.Name, Template: l.Template, Service: l.Service, DNS: l.DNS}
}

func keyOf(id string) [16]byte {
	sum := sha256.Sum256([]byte(strings.ToLower(id)))
	return [16]byte(sum[:])
}

// ListOf returns the list of stored queries. It returns nil if there is none, and withholds those that exceed MaxListBytes.
func ListOf(all iter.Seq[*Query]) *List {
	var list List
	size := 0
	for q := range all {
		l := Listed{Key: keyOf(q.ID), Name: q.Name, Template: Template{Type: q.Template.Type}}
		if l.AtServer = q.Token != "" || (q.Name == "" && !q.IsTemplate()); !l.AtServer {
			l.Template, l.Service, l.DNS = q.Template, q.Service, q.DNS
		}
		if size += l.size(); size > MaxListBytes {
			return &List{Withheld: true}
		}
		list.Queries = append(list.Queries, l)
	}
	if size == 0 {
		return nil
	}
	return &list
}

// WithMissing returns l and the named queries of old that it lacks. It returns l itself if there are none. Both may be nil.
func (l *List) WithMissing(old *List) *List {
	if l == nil || old == nil {
		return cmp.Or(l, old)
	}
	have := map[string]bool{}
	for _, q := range l.Queries {
		have[catalog.Fold(q.Name)] = true
	}
	both := slices.Clip(l.Queries)
	for _, q := range old.Queries {
		if !q.AtServer && !have[catalog.Fold(q.Name)] {
			both = append(both, q)
		}
	}
	if len(both) == len(l.Queries) {
		return l
	}
	return &List{Queries: both}
}

// size estimates the bytes that l takes in a List.
func (l *Listed) size() (n int) {
	const perQuery, perText = 96, 8
	add := func(texts ...string) {
		for _, text := range texts {
			n += perText + len(text)
		}
	}
	s := &l.Service
	add(l.Name, l.Template.Regexp, l.DNS.TTL, s.Service, s.Near, s.SamenessGroup)
	add(slices.Concat(s.Tags, s.IgnoreCheckIDs, s.Failover.Datacenters)...)
	for _, t := range s.Failover.Targets {
		add(t.Peer, t.Datacenter)
	}
	for _, meta := range []map[string]string{s.NodeMeta, s.ServiceMeta} {
		for key, value := range meta {
			add(key, value)
		}
	}
	return n + perQuery
}

// Find returns the query with the given ID, else that with the name, else the template with the longest prefix of it, else nil.
func (l *List) Find(name string) (found *Listed, byID bool) {
	key := keyOf(name)
	var named *Listed
	for n := range l.Queries {
		switch q := &l.Queries[n]; {
		case q.Key == key:
			return q, true
		case len(q.Name) > len(name) || (q.Template.Type == "" && len(q.Name) != len(name)):
		case !catalog.EqualFold(q.Name, name[:len(q.Name)]):
		case q.Template.Type == "":
			named = q
		case found == nil || len(q.Name) > len(found.Name):
			found = q
		}
	}
	if named != nil {
		return named, false
	}
	return found, false
}

// Parents returns the names whose queries below them make name exist. The name db._tcp is a parent of _primary.db._tcp, so a last label
// with an underscore is also left out.
func Parents(name string) []string {
	if at := strings.LastIndexByte(name, '.'); at > 0 && strings.HasPrefix(name[at:], "._") {
		return []string{name, name[:at]}
	}
	return []string{name}
}

// HasBelow reports whether a query has a DNS name below name.
func (l *List) HasBelow(name string) bool {
	for _, parent := range Parents(name) {
		for n := range l.Queries {
			own := l.Queries[n].Name
			if at := len(own) - len(parent); at > 0 && own[at-1] == '.' && catalog.EqualFold(own[at:], parent) {
				return true
			}
		}
	}
	return false
}
