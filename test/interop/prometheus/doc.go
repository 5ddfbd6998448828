// Package prometheus tests the agent against Prometheus's own service discovery package.
// It is a separate module to keep Prometheus's dependencies out of the agent's go.mod.
// It contains only tests.
package prometheus
