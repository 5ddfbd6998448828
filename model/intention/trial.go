package intention

import (
	"maps"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/configentry"
)

// TrialKey is the key in the Meta of a service-intentions entry that holds the end of its trial, in the format of RFC 3339.
// During a trial, connections to the entry's service are let through even if they are denied. Release 0.2.0 stores the key
// and goes on denying.
const TrialKey = "intentions-trial-until"

// MaxTrial is how far ahead the end of a trial may be.
const MaxTrial = 7 * 24 * time.Hour

// clockSlack is added to MaxTrial, because the end is set by one clock and checked by others.
const clockSlack = time.Minute

// placeholder names the only source of an entry that has a trial and no intention. Every release refuses an entry without
// sources. The placeholder's action is deny, so it opens nothing in release 0.2.0, which takes it for an intention.
const placeholder = "(trial)"

func isPlaceholder(s *configentry.Source) bool {
	return s.Name == placeholder && s.Peer == "" && s.Action == Deny
}

// Trial is the end of a destination's trial. The zero value means that there is none.
type Trial struct{ Until time.Time }

// TrialOf returns the trial of a service-intentions entry, which may be nil. A server of release 0.2.0 stores any value, so
// those that AdmitTrial refuses have no effect.
func TrialOf(e *configentry.Entry) Trial {
	if e == nil || e.Name == Wildcard {
		return Trial{}
	}
	until, _ := time.Parse(time.RFC3339, e.Meta[TrialKey]) // an error gives the zero time
	return Trial{until.UTC()}
}

// Running reports whether the trial is in force at now.
func (t Trial) Running(now time.Time) bool { return now.Before(t.Until) && !t.tooLong(now) }

func (t Trial) tooLong(now time.Time) bool { return t.Until.Sub(now) > MaxTrial+clockSlack }

// String returns the end of the trial as TrialKey holds it.
func (t Trial) String() string { return t.Until.UTC().Format(time.RFC3339) }

// During returns d with the end of t, if t is running at now.
func (d Decision) During(t Trial, now time.Time) Decision {
	if t.Running(now) {
		d.TrialUntil = &t.Until
	}
	return d
}

// OnTrial reports whether the connection is denied, but a trial lets it through.
func (d Decision) OnTrial() bool { return !d.Allowed && d.TrialUntil != nil }

// AdmitTrial validates the trial of an entry that a user writes. The entry may be nil or of another kind. An end in the past
// is valid, so that a file can be written again after its trial.
func AdmitTrial(e *configentry.Entry, now time.Time) error {
	if e == nil || e.Kind != configentry.KindServiceIntentions {
		return nil
	}
	text, ok := e.Meta[TrialKey]
	_, err := time.Parse(time.RFC3339, text)
	switch {
	case !ok:
		return nil
	case e.Name == Wildcard:
		return fault.Newf(fault.Invalid, "the destination * cannot be put on trial: start a trial for each service")
	case err != nil:
		return fault.Newf(fault.Invalid, "Meta.%s of %q is %q: use a time such as 2030-01-31T12:00:00Z", TrialKey, e.Name, text)
	case TrialOf(e).tooLong(now):
		return fault.Newf(fault.Invalid, "the trial of %q would end at %s: the maximum is %.0f hours from now",
			e.Name, text, MaxTrial.Hours())
	}
	return nil
}

// TrialWarnings tells the user who has replaced old by next that this has ended a trial. Both entries may be nil.
func TrialWarnings(old, next *configentry.Entry, now time.Time) (list warning.List) {
	if t := TrialOf(old); t.Running(now) && !TrialOf(next).Running(now) && old.Kind == configentry.KindServiceIntentions {
		list.Addf("%s %.100q: the trial has ended, and denied connections are refused; to continue it, write the entry with "+
			"Meta = { %s = %q }", old.Kind, old.Name, TrialKey, t)
	}
	return list
}

// setTrial stores the end of a trial in e. An empty text ends the trial.
func setTrial(e *configentry.Entry, until string, now time.Time) error {
	if until == "" {
		delete(e.Meta, TrialKey)
		return nil
	}
	if e.Meta == nil {
		e.Meta = map[string]string{}
	}
	e.Meta[TrialKey] = until
	if err := AdmitTrial(e, now); err != nil {
		return err
	}
	if !TrialOf(e).Running(now) {
		return fault.Newf(fault.Invalid, "the trial of %q would end at %s, which has passed at the leader: check the clocks",
			e.Name, until)
	}
	return nil
}

// keepTrial adds the placeholder to an entry that has a running trial and no source.
func keepTrial(e *configentry.Entry, now time.Time) {
	if body := e.Body.ServiceIntentions; len(body.Sources) == 0 && TrialOf(e).Running(now) {
		body.Sources = []*configentry.Source{{Name: placeholder, Action: Deny, Description: "holds the entry during its trial"}}
	}
}

// dropPlaceholder removes what keepTrial has added.
func dropPlaceholder(body *configentry.ServiceIntentions) {
	body.Sources = slices.DeleteFunc(body.Sources, isPlaceholder)
}

// withoutTrial returns the Meta that an entry's intentions show. Clients compare it with what they have written.
func withoutTrial(meta map[string]string) map[string]string {
	if _, ok := meta[TrialKey]; ok {
		meta = maps.Clone(meta)
		delete(meta, TrialKey)
	}
	return meta
}
