package view

import (
	"reflect"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// This file strips check definitions from the views, because every agent saves its views to disk. A definition's URL and headers
// may be secret, and only the agents that run external checks need them.

func hasDefinition(c *catalog.Check) bool {
	return c != nil && !reflect.ValueOf(&c.Definition).Elem().IsZero()
}

// HasDefinitions reports whether r contains a check definition. Records saved by release 0.3.0 can contain them.
func (r *Record) HasDefinitions() bool {
	return slices.ContainsFunc(r.Changes, func(c changefeed.Change) bool {
		return c.Instance != nil && slices.ContainsFunc(c.Instance.Checks, hasDefinition)
	})
}

// WithoutDefinitions returns i, or a copy of it whose checks have no definitions. i may be nil.
func WithoutDefinitions(i *catalog.Instance) *catalog.Instance {
	if i == nil || !slices.ContainsFunc(i.Checks, hasDefinition) {
		return i
	}
	out := *i
	out.Checks = slices.Clone(i.Checks)
	for n, c := range out.Checks {
		if hasDefinition(c) {
			out.Checks[n] = new(*c)
			out.Checks[n].Definition = catalog.CheckDefinition{}
			out.Checks[n].Output = c.ShownOutput() // release 0.3.0 puts the URL in the output
		}
	}
	return &out
}

// instanceOf returns c's instance without check definitions, which records saved by release 0.3.0 can contain.
func instanceOf(c changefeed.Change) *catalog.Instance { return WithoutDefinitions(c.Instance) }

// scrubDefinitions removes any check definitions from the saved record r. It erases r from disk and saves it again with the content
// of v, the loaded value, which has no definitions.
func scrubDefinitions(in Storage, r Record, v *value) {
	if r.HasDefinitions() {
		in.Drop(r.Datacenter, r.Subject, true)
		r.Changes = v.changes()
		in.Put(r)
	}
}
