package steer

import "time"

const (
	// StaleAfter is how long data count as current after a server has confirmed them. It is longer than an election.
	StaleAfter = 2 * time.Second
	// DefaultLostAfter is how long a datacenter may be stale before it is lost, unless the operator sets another time.
	DefaultLostAfter = 5 * time.Second
	// BackAfter is how long a lost datacenter must be current before it is used again. It keeps a flapping link from moving traffic
	// back and forth.
	BackAfter = 10 * time.Second
)

// Verdict decides whether a remote datacenter is lost, which makes failover skip it. The caller drives it with Confirm and Advance.
// It is not safe for concurrent use.
type Verdict struct {
	Lost        bool
	LastCurrent time.Time // the latest confirmation, which may be from before a restart

	excused   time.Time // staleness before this time is ignored; see Excuse
	confirmed bool      // the datacenter has been current at least once since startup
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
	if !v.confirmed { // the first confirmation after startup skips the BackAfter delay
		v.confirmed, v.Lost = true, false
	}
	if v.Lost && v.back.IsZero() {
		v.back = now
	}
}

// Excuse ignores the lack of confirmations before asOf. Use it when the remote datacenter was not at fault, for example because
// this agent had not started yet.
func (v *Verdict) Excuse(asOf time.Time) { v.excused = asOf }

// Since returns the time from which the datacenter counts as unresponsive.
func (v *Verdict) Since() time.Time {
	if v.excused.After(v.LastCurrent) {
		return v.excused
	}
	return v.LastCurrent
}

// Current reports whether the datacenter was confirmed within the last StaleAfter.
func (v *Verdict) Current(now time.Time) bool {
	return v.confirmed && now.Sub(v.LastCurrent) <= StaleAfter
}

// Advance updates v.Lost for the current time. Set blind if the caller may itself be cut off; the datacenter is then not newly
// declared lost.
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
