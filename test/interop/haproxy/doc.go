// Package haproxy tests that HAProxy finds the instances of a service by DNS. It contains only
// tests, which have the build tag interop; make interop-haproxy runs them in a network namespace.
package haproxy
