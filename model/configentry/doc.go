// Package configentry defines config entries, which are settings that apply to all
// instances of a service or to all services.
//
// It decodes entries from JSON and HCL, validates each one (Entry.Prepare), and verifies
// that they are consistent with each other (Check). Many service mesh settings are stored
// and returned but have no effect; see docs/reference/mesh.md.
package configentry
