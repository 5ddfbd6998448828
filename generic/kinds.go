package generic

// Kinds returns the generic kinds of this release. CONTRIBUTING.md says how to add one. The kinds that earlier releases have
// stored keep their own log commands, calls and routes, and so are not here.
func Kinds() []Kind {
	return []Kind{}
}
