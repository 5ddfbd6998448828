package metrics

import (
	"strings"

	gometrics "github.com/hashicorp/go-metrics"
)

// Sink returns a sink for libraries that use go-metrics. Their gauges expire after the
// retention time.
func (r *Registry) Sink() gometrics.MetricSink { return sink{r} }

type sink struct{ r *Registry }

var _ gometrics.MetricSink = sink{}

func (s sink) get(k kind, key []string, labels []Label) *series {
	name := strings.ReplaceAll(strings.Join(key, "."), " ", "_")
	return s.r.get(k, name, labels, lasting(name))
}

func (s sink) SetGauge(key []string, v float32) { s.SetGaugeWithLabels(key, v, nil) }

func (s sink) SetGaugeWithLabels(key []string, v float32, labels []Label) {
	s.get(gauge, key, labels).set(float64(v))
}

// EmitKey is a no-op, since none of the libraries use it.
func (s sink) EmitKey([]string, float32) {}

func (s sink) IncrCounter(key []string, v float32) { s.IncrCounterWithLabels(key, v, nil) }

// IncrCounterWithLabels adds to a counter. Negative values are ignored.
func (s sink) IncrCounterWithLabels(key []string, v float32, labels []Label) {
	(*Counter)(s.get(counter, key, labels)).Add(float64(v))
}

func (s sink) AddSample(key []string, v float32) { s.AddSampleWithLabels(key, v, nil) }

func (s sink) AddSampleWithLabels(key []string, v float32, labels []Label) {
	s.get(sample, key, labels).add(float64(v))
}
