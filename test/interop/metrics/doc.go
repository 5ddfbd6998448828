// Package metrics tests the agent against an installed Prometheus: promtool checks the alert
// rules and the agent's metrics, and prometheus scrapes an agent, discovers targets from its
// catalog and evaluates the alerts. The tests are skipped if Prometheus is missing. The package
// is a separate module so that the main test suite does not run third-party programs. It
// contains only tests.
package metrics
