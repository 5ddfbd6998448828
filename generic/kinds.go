package generic

// Kinds returns the generic kinds of this release. CONTRIBUTING.md says how to add one. Kinds of objects that predate this package
// are not listed, because they keep their own log commands, RPCs and HTTP routes.
func Kinds() []Kind {
	return []Kind{}
}
