package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/metrics"
)

// noPrometheus is Consul's error text if the Prometheus format is disabled.
const noPrometheus = "Prometheus is not enabled since its retention time is not positive"

// metrics serves /v1/agent/metrics, either as a JSON summary of the last interval or in the
// Prometheus format.
func (s agentAPI) metrics(w http.ResponseWriter, r *http.Request) (any, error) {
	// A scrape of a large catalog is long work. It cannot take a turn, because the collectors wait for locks.
	select {
	case s.scraping <- struct{}{}:
		defer func() { <-s.scraping }()
	case <-r.Context().Done():
		return nil, fault.With(fault.Unavailable, context.Cause(r.Context()))
	}
	if !wantsPrometheus(r) {
		body, err := edge.Encode(r.Context(), s.deps.Metrics.Summary(), edge.Has(r, "pretty"))
		return edge.Raw(body), err
	}
	if !s.deps.Metrics.Prometheus() {
		return nil, edge.Failed(http.StatusUnsupportedMediaType, noPrometheus)
	}
	w.Header().Set("Content-Type", metrics.ContentType)
	return edge.Raw(s.deps.Metrics.PrometheusText()), nil
}

// wantsPrometheus reports whether r asks for the Prometheus format. The ?format parameter takes
// precedence over the Accept header.
func wantsPrometheus(r *http.Request) bool {
	if format := r.URL.Query().Get("format"); format != "" {
		return format == "prometheus"
	}
	for _, accepted := range []string{"application/openmetrics-text",
		"application/vnd.google.protobuf", "prometheus/telemetry", "version=0.0.4"} {
		if strings.Contains(r.Header.Get("Accept"), accepted) {
			return true
		}
	}
	return false
}

// metricsStream serves /v1/agent/metrics/stream, writing one line of JSON after each interval.
func (s agentAPI) metricsStream(w http.ResponseWriter, r *http.Request) (any, error) {
	out := newStream(w, "application/json")
	if err := out.flush(); err != nil {
		return edge.SentResponse{}, nil
	}
	_ = s.deps.Metrics.Stream(r.Context(), func(sum metrics.Summary) error { // an error means that the client has disconnected
		line, err := json.Marshal(sum)
		if err != nil {
			return err
		}
		return out.write(append(line, '\n'))
	})
	return edge.SentResponse{}, nil
}
