package view

import (
	"reflect"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
)

// This file keeps the definitions of checks out of the views, which every agent copies to its disk. Their URLs and headers may be
// secret, and only checkers need them.

func hasDefinition(c *catalog.Check) bool {
	return c != nil && !reflect.ValueOf(&c.Definition).Elem().IsZero()
}

// HasDefinitions reports whether r has the definition of a check, as release 0.3.0 has saved them.
func (r *Record) HasDefinitions() bool {
	return slices.ContainsFunc(r.Changes, func(c changefeed.Change) bool {
		return c.Instance != nil && slices.ContainsFunc(c.Instance.Checks, hasDefinition)
	})
}

// withoutDefinitions returns i, or a copy of it whose checks have no definitions. i may be nil.
func withoutDefinitions(i *catalog.Instance) *catalog.Instance {
	if i == nil || !slices.ContainsFunc(i.Checks, hasDefinition) {
		return i
	}
	out := *i
	out.Checks = slices.Clone(i.Checks)
	for n, c := range out.Checks {
		if hasDefinition(c) {
			out.Checks[n] = new(*c)
			out.Checks[n].Definition = catalog.CheckDefinition{}
			out.Checks[n].Output = catalog.WithoutSecrets(c.Definition.HTTP, c.Output) // a checker of release 0.3.0 quotes the URL
		}
	}
	return &out
}

// instanceOf returns the instance of a change for a mirror. Servers of release 0.3.0 send definitions.
func instanceOf(c changefeed.Change) *catalog.Instance { return withoutDefinitions(c.Instance) }

// scrubDefinitions replaces a record with definitions by its value.
func scrubDefinitions(in Storage, r Record, v *value) {
	if r.HasDefinitions() {
		in.Drop(r.Datacenter, r.Subject, true)
		r.Changes = v.changes()
		in.Put(r)
	}
}
