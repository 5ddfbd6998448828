package state

import (
	"maps"
	"slices"
	"unique"

	"consul.internal/model/catalog"
)

// Records decoded from the log or a snapshot each have their own copies of strings, slices and maps,
// although many are identical. This file deduplicates them to save memory.

// intern returns the shared copy of a string.
func intern(s string) string {
	if s == "" {
		return ""
	}
	return unique.Make(s).Value()
}

// share interns a new check's strings. It skips the node, service and tags, which callers take from
// records that are already shared.
func share(c *catalog.Check) {
	c.Name, c.Type, c.Notes = intern(c.Name), intern(c.Type), intern(c.Notes)
	c.Interval, c.Timeout = intern(c.Interval), intern(c.Timeout)
	c.Status = catalog.Status(intern(string(c.Status)))
}

// share makes r reuse the values it has in common with another instance of the same service.
func (r *serviceRow) share(like *serviceRow) {
	s, o := r.Service, like.Service
	if s == o {
		return
	}
	if s.Name == o.Name {
		s.Name = o.Name
	}
	if s.Kind == o.Kind {
		s.Kind = o.Kind
	}
	if s.Address == o.Address {
		s.Address = o.Address
	}
	if len(s.Tags) > 0 && slices.Equal(s.Tags, o.Tags) {
		s.Tags = o.Tags
	}
	if len(s.Meta) > 0 && maps.Equal(s.Meta, o.Meta) {
		s.Meta = o.Meta
	}
}
