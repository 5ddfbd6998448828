// Package proxies tests that unmodified clients of the HTTP API follow the steered port. It contains only
// tests, which have the build tag interop; make interop-proxies runs them in a network namespace.
package proxies
