// Package sizes tests that everything works at the sizes of docs/reference/ports-and-sizing.md. "make test-sizes" runs it for one
// row of that table, with real processes, ACLs and TLS; test/README.md describes the parts.
package sizes
