package trust

import (
	"cmp"
	"fmt"
	"time"
)

// This file has the rules for servers whose disks were put back; see "Disks that were put back" in the package comment.

const (
	// maxRaise bounds what one report can add to a generation. One raise a minute grows more slowly than the epochs do, so that a
	// later rebuild still wins.
	maxRaise = 10_000
	// raiseMargin covers the client agents that are a little further than the one that reports.
	raiseMargin = 1_000
	// RaiseEvery is the shortest time between two raises.
	RaiseEvery = time.Minute
)

// KeyReport describes a client agent's LAN keyring without revealing a key.
type KeyReport struct {
	Generation int64
	Exposures  int
	Digest     string
}

// Report describes k.
func (k Keyring) Report() KeyReport {
	return KeyReport{k.Generation, k.Exposures, uuidOf(derive(fmt.Append(nil, k.Keys), "digest of gossip keys"))}
}

// IsAheadOf reports whether r comes from a history that a server has forgotten. k is the server's keyring, and exposures is the count
// of its ledger. The zero report is never ahead.
func (r KeyReport) IsAheadOf(k Keyring, exposures int) bool {
	differs := r.Generation == k.Generation && r.Digest != k.Report().Digest
	return r.Generation > k.Generation || differs || r.Exposures > exposures
}

// Above returns k with a generation above the reported one, as far as maxRaise allows. The result counts as outdated, so the leader
// finishes a running rotation and then makes a new key.
func (k Keyring) Above(r KeyReport) Keyring {
	k.Generation = min(max(r.Generation, k.Generation), k.Generation+maxRaise) + raiseMargin
	k.Exposures = 0
	return k
}

// Rollback records that a client agent has remembered more than the servers of its site. Only the site's servers store it.
type Rollback struct {
	Noticed   time.Time
	Machine   string // the name of that agent
	Confirmed bool   `json:",omitempty"` // an operator has repeated the lost revocations
}

// Next returns the record of a new rollback, which replaces r even if the clock was put back too.
func (r Rollback) Next(machine string, now time.Time) Rollback {
	if !Stamp(now).After(r.Noticed) {
		now = r.Noticed.Add(time.Second)
	}
	return Rollback{Noticed: Stamp(now), Machine: machine}
}

// IsOpen reports whether the rollback awaits an operator.
func (r Rollback) IsOpen() bool { return !r.Noticed.IsZero() && !r.Confirmed }

// Code identifies the rollback for "consul confirm".
func (r Rollback) Code() string { return codeOf(r) }

func (r Rollback) replaces(old Rollback) bool {
	if order := cmp.Or(r.Noticed.Compare(old.Noticed), cmp.Compare(r.Machine, old.Machine)); order != 0 {
		return order > 0
	}
	return r.Confirmed && !old.Confirmed
}
