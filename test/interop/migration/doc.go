// Package migration follows docs/guides/migration.md from a real Consul, which the variable OLD_CONSUL names.
// Its tests need the build tag interop; "make interop-migration" installs the programs and runs them.
package migration
