// Package metrics records counters, gauges and timers. It exposes them as a JSON summary of
// the last ten seconds, and cumulatively in the Prometheus text format.
//
// A Registry is passed in; there is no global one. Libraries that use the global go-metrics
// registry report to a Registry through its Sink.
package metrics
