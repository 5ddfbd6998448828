package proxy

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/metrics"
	"consul.internal/model/intention"
)

// noteTrial records whether only a trial lets an inbound link through. It counts the link when that begins, which is
// also when an intention starts to deny an open connection.
func (l *link) noteTrial(d intention.Decision) {
	if !d.OnTrial() {
		l.trialUntil.Store(nil)
	} else if l.trialUntil.Swap(d.TrialUntil) == nil {
		l.p.traffic.onTrial(l.pair, d)
	}
}

// trialOver returns an error if only a trial has let l through, and that trial has ended.
func (l *link) trialOver() error {
	if until := l.trialUntil.Load(); until != nil && !time.Now().Before(*until) {
		return refuse(reasonDenied, "the trial of the intentions of %s ended at %s", l.pair.Destination, intention.Trial{Until: *until})
	}
	return nil
}

// onTrial counts and logs a denied connection that a trial lets through.
func (t *traffic) onTrial(p Pair, d intention.Decision) {
	c := t.of(p)
	c.trial.Add(1)
	t.metrics.Counter(metrics.MeshTrial, c.labels[1:]...).Inc() // the side is always inbound
	if why := d.Why(); t.first(failure{Pair: p, detail: why}) {
		t.log.Warn("a trial lets a denied connection through; allow the source before the trial ends",
			append(p.fields(), zap.String("denied_by", why))...)
	}
}

// TrialRecorder returns a function that counts and logs, as a Proxy does, the denied connections that a trial lets
// through to programs that do TLS themselves.
func TrialRecorder(log *zap.Logger, registry *metrics.Registry) func(source, destination string, d intention.Decision) {
	t := &traffic{log: log, metrics: registry}
	return func(source, destination string, d intention.Decision) {
		t.onTrial(Pair{Inbound, fmt.Sprintf("%.256s", source), destination}, d) // no certificate vouches for source
	}
}
