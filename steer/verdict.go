package steer

import "time"

const (
	// StaleAfter is how long a confirmation lasts. It is longer than an election.
	StaleAfter = 2 * time.Second
	// DefaultLostAfter is how long a datacenter may be stale before it is lost, unless the operator sets another time.
	DefaultLostAfter = 5 * time.Second
	// BackAfter is how long a lost datacenter must be current before it counts again. It keeps a link
	// that comes and goes from moving the answers.
	BackAfter = 10 * time.Second
)

// Verdict decides whether a remote datacenter is lost. Its owner reports confirmations and the passing
// of time. It is not safe for concurrent use.
type Verdict struct {
	Lost        bool
	LastCurrent time.Time // the latest confirmation, which may be from before a restart

	excused   time.Time // staleness counts as if there had been a confirmation at this time
	confirmed bool      // the datacenter has been current since the start
	back      time.Time // since when a lost datacenter has been current; zero while it is stale
}

// Confirm records that the datacenter's names were up to date at asOf. Call Advance first.
func (v *Verdict) Confirm(now, asOf time.Time) {
	if asOf.After(v.LastCurrent) {
		v.LastCurrent = asOf
	}
	if now.Sub(asOf) > StaleAfter {
		return
	}
	if !v.confirmed { // after a start, a datacenter counts as soon as it is current
		v.confirmed, v.Lost = true, false
	}
	if v.Lost && v.back.IsZero() {
		v.back = now
	}
}

// Excuse says that the silence before asOf was not the datacenter's, for example because the owner had
// not started yet.
func (v *Verdict) Excuse(asOf time.Time) { v.excused = asOf }

// Since returns the time from which the datacenter's silence counts.
func (v *Verdict) Since() time.Time {
	if v.excused.After(v.LastCurrent) {
		return v.excused
	}
	return v.LastCurrent
}

// Current reports whether the latest confirmation still lasts.
func (v *Verdict) Current(now time.Time) bool {
	return v.confirmed && now.Sub(v.LastCurrent) <= StaleAfter
}

// Advance brings the verdict up to date. An owner that cannot tell whether the datacenter or it itself is
// cut off passes blind, and keeps its last verdict.
func (v *Verdict) Advance(now time.Time, lostAfter time.Duration, blind bool) {
	if !v.back.IsZero() && v.back.Add(BackAfter).Compare(minTime(now, v.LastCurrent.Add(StaleAfter))) <= 0 {
		v.Lost, v.back = false, time.Time{}
	}
	if v.Current(now) {
		return
	}
	v.back = time.Time{}
	if !blind && now.Sub(v.Since()) >= StaleAfter+lostAfter {
		v.Lost = true
	}
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
