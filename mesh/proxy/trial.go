package proxy

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/metrics"
	"consul.internal/model/intention"
)

// noteTrial records whether a trial (a dry run of the intentions) lets this inbound connection through despite a denial. It counts
// the connection when the denial begins: either at setup, or after an intention changes.
func (l *link) noteTrial(d intention.Decision) {
	if !d.OnTrial() {
		l.trialUntil.Store(nil)
	} else if l.trialUntil.Swap(d.TrialUntil) == nil {
		l.p.traffic.onTrial(l.pair, d)
	}
}

// trialOver returns an error if l was allowed only by an intention trial that has now ended.
func (l *link) trialOver() error {
	if until := l.trialUntil.Load(); until != nil && !time.Now().Before(*until) {
		return refuse(reasonDenied, "the trial of the intentions of %s ended at %s", l.pair.Destination, intention.Trial{Until: *until})
	}
	return nil
}

// onTrial counts and logs a denied connection that an intention trial lets through.
func (t *traffic) onTrial(p Pair, d intention.Decision) {
	c := t.of(p)
	c.trial.Add(1)
	t.metrics.Counter(metrics.MeshTrial, c.labels[1:]...).Inc() // omit the side label, which is always inbound
	if why := d.Why(); t.first(failure{Pair: p, detail: why}) {
		t.log.Warn("a trial lets a denied connection through; allow the source before the trial ends",
			append(p.fields(), zap.String("denied_by", why))...)
	}
}

// TrialRecorder returns a function that counts and logs a denied connection that an intention trial lets through. It is for
// Connect-native applications, whose connections bypass the Proxy.
func TrialRecorder(log *zap.Logger, registry *metrics.Registry) func(source, destination string, d intention.Decision) {
	t := &traffic{log: log, metrics: registry}
	return func(source, destination string, d intention.Decision) {
		t.onTrial(Pair{Inbound, fmt.Sprintf("%.256s", source), destination}, d) // truncate source: it is unverified input
	}
}
