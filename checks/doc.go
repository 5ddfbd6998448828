// Package checks runs the health checks that package definition describes.
//
// A Runner has a timer for each check, limits the number of concurrent probes, and
// reports results to a Sink. It does not store the state of checks.
package checks
