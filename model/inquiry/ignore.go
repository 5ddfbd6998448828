package inquiry

import (
	"path"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
)

// IgnoreParameter is the parameter of a request that holds one pattern of an Ignore.
const IgnoreParameter = "ignore"

// Ignore holds the patterns of -ignore, which waive the gaps of the nodes and datacenters that they match.
type Ignore []string

// Validate returns an error for a pattern that can match nothing.
func (ig Ignore) Validate() error {
	const most, longest = 64, 256
	if len(ig) > most {
		return fault.Newf(fault.Invalid, "there are %d patterns to ignore: give at most %d", len(ig), most)
	}
	for _, pattern := range ig {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || len(pattern) > longest {
			return fault.Newf(fault.Invalid, "cannot ignore %.60q: give a name, or a pattern such as laptop-*", pattern)
		}
	}
	return nil
}

// Matches reports whether a pattern matches the whole name, in any case.
func (ig Ignore) Matches(name string) bool {
	return slices.ContainsFunc(ig, func(pattern string) bool {
		matched, _ := path.Match(catalog.Fold(pattern), catalog.Fold(name)) // Validate reports the error
		return matched
	})
}

// Without returns the patterns that do not match a name.
func (ig Ignore) Without(name string) Ignore {
	return slices.DeleteFunc(slices.Clone(ig), func(pattern string) bool { return Ignore{pattern}.Matches(name) })
}

// UnmatchedNotes returns a note for each pattern, which has matched nothing.
func (ig Ignore) UnmatchedNotes() (notes []string) {
	for _, pattern := range ig {
		notes = append(notes, "-ignore="+shell.Word(pattern)+" matches no known agent or datacenter: check the spelling")
	}
	return notes
}
