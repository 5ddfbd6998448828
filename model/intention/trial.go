package intention

import (
	"maps"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/configentry"
)

// TrialKey is the Meta key of a service-intentions entry that holds the end time of a trial, in RFC 3339 format. During a trial,
// connections to the entry's service are let through even if they are denied.
const TrialKey = "intentions-trial-until"

// MaxTrial is how far ahead the end of a trial may be.
const MaxTrial = 7 * 24 * time.Hour

// clockSlack is added to MaxTrial to allow for clock skew: one machine sets a trial's end time, and other machines check it.
const clockSlack = time.Minute

// placeholder is the name of a dummy source in an entry that has a trial but no intentions. It is needed because every release
// refuses an entry without sources. Its action is deny.
const placeholder = "(trial)"

func isPlaceholder(s *configentry.Source) bool {
	return s.Name == placeholder && s.Peer == "" && s.Action == Deny
}

// Trial is a period in which denied connections to a destination are let through. The zero value means no trial.
type Trial struct{ Until time.Time }

// TrialOf returns the trial of the service-intentions entry e. e may be nil. An invalid TrialKey value yields a trial without
// effect. Such values can exist because release 0.2.0 stores the key without the checks of AdmitTrial.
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

// String returns the end time in the format that is stored under TrialKey.
func (t Trial) String() string { return t.Until.UTC().Format(time.RFC3339) }

// During returns d with TrialUntil set, if t is running at now. Otherwise it returns d unchanged.
func (d Decision) During(t Trial, now time.Time) Decision {
	if t.Running(now) {
		d.TrialUntil = &t.Until
	}
	return d
}

// OnTrial reports whether the connection is denied, but a trial lets it through.
func (d Decision) OnTrial() bool { return !d.Allowed && d.TrialUntil != nil }

// AdmitTrial validates the trial of an entry that a user writes. The entry may be nil or of another kind. An end time in the past
// is valid, so that users can apply the same file again after the trial has ended.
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

// TrialWarnings returns a warning if replacing old with next ends a running trial. Both entries may be nil.
func TrialWarnings(old, next *configentry.Entry, now time.Time) (list warning.List) {
	if t := TrialOf(old); t.Running(now) && !TrialOf(next).Running(now) && old.Kind == configentry.KindServiceIntentions {
		list.Addf("%s %.100q: the trial has ended, and denied connections are refused; to continue it, write the entry with Meta = { %s = %q }",
			old.Kind, old.Name, TrialKey, t)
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
		return fault.Newf(fault.Invalid, "the trial of %q would end at %s, which has passed on the leader's clock: check the clocks",
			e.Name, until)
	}
	return nil
}

// keepTrial adds the placeholder source to an entry that has a running trial and no sources, so that the entry is not deleted.
func keepTrial(e *configentry.Entry, now time.Time) {
	if body := e.Body.ServiceIntentions; len(body.Sources) == 0 && TrialOf(e).Running(now) {
		body.Sources = []*configentry.Source{{Name: placeholder, Action: Deny, Description: "holds the entry during its trial"}}
	}
}

// dropPlaceholder removes what keepTrial has added.
func dropPlaceholder(body *configentry.ServiceIntentions) {
	body.Sources = slices.DeleteFunc(body.Sources, isPlaceholder)
}

// withoutTrial returns meta without TrialKey. Intentions hide that key, because clients compare their Meta with what they have
// written.
func withoutTrial(meta map[string]string) map[string]string {
	if _, ok := meta[TrialKey]; ok {
		meta = maps.Clone(meta)
		delete(meta, TrialKey)
	}
	return meta
}
