// Package notes has generic kinds for tests.
package notes

import (
	"errors"

	"consul.internal/acl"
	"consul.internal/generic"
	"consul.internal/model/capability"
)

// Note is the value of both kinds.
type Note struct{ Text string }

// Validate implements generic.Value.
func (n *Note) Validate() error {
	if n.Text == "" {
		return errors.New("the field Text is required")
	}
	return nil
}

// Kinds returns a replicated kind, and a local one with secrets.
func Kinds() []generic.Kind {
	newNote := func() generic.Value { return new(Note) }
	return []generic.Kind{
		{Name: "test-notes", Level: capability.Continuity, Rights: acl.Operator, New: newNote},
		{Name: "test-secrets", Level: capability.Continuity, Rights: acl.Operator, New: newNote, Local: true, Secret: true},
	}
}
