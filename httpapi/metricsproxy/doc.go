// Package metricsproxy connects the web UI to external monitoring. It builds service dashboard
// URLs and serves /v1/internal/ui/metrics-proxy, which forwards requests to the configured
// metrics database.
package metricsproxy
