package view

import (
	"slices"

	"consul.internal/model/catalog"
)

// maxCheckTexts limits the output and the notes of one instance's checks in a view. An instance travels in one message, and one that
// is too large would end the session of every agent that keeps a full copy. No answer depends on these texts.
const maxCheckTexts = 1 << 20

// withBoundedTexts returns i, or a copy of it whose checks have no output and no notes if these exceed maxCheckTexts. A maintenance keeps
// its reason.
func withBoundedTexts(i *catalog.Instance) *catalog.Instance {
	size := 0
	for _, c := range i.Checks {
		size += len(c.Output) + len(c.Notes)
	}
	if size <= maxCheckTexts {
		return i
	}
	out := *i
	out.Checks = slices.Clone(i.Checks)
	for n, c := range out.Checks {
		if !c.IsMaintenance() {
			out.Checks[n] = new(*c)
			out.Checks[n].Output, out.Checks[n].Notes = "", ""
		}
	}
	return &out
}
