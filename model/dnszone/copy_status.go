package dnszone

import (
	"fmt"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/condition"
)

// CopyStatus is the transfer status of a secondary zone. The leader of the primary datacenter writes it.
type CopyStatus struct {
	// From is the primary name server that sent the last transfer. It is "" after the zone was restored individually.
	From        string   `cbor:",omitempty" json:",omitempty"`
	Transferred UnixTime `cbor:",omitempty" json:",omitempty"` // 0 before the first transfer
	// Contact is when a primary last confirmed the zone's serial. It may lag, because recording every successful check would cost a
	// write.
	Contact UnixTime     `cbor:",omitempty" json:",omitempty"`
	Expires UnixTime     `cbor:",omitempty" json:",omitempty"` // when agents start to mark their answers as stale
	Error   string       `cbor:",omitempty" json:",omitempty"` // why the last check has failed
	Held    HeldTransfer `cbor:",omitzero" json:",omitzero"`
	Signed  bool         `cbor:",omitempty" json:",omitempty"` // the source has signatures, which are dropped
	LeftOut int          `cbor:",omitempty" json:",omitempty"` // the number of invalid or unsupported records omitted
	Notes   []string     `cbor:",omitempty" json:",omitempty"` // describes the first omitted records
}

// HeldTransfer describes a transfer that is on hold until an operator accepts it.
type HeldTransfer struct {
	ID      string // a fingerprint of the transfer's result
	From    string
	Serial  uint32
	Deletes int // the number of records that the transfer would delete
}

// UnixTime is a time in Unix seconds. It is encoded in JSON in RFC 3339 format.
type UnixTime int64

func (t UnixTime) String() string { return time.Unix(int64(t), 0).UTC().Format(time.RFC3339) }

func (t UnixTime) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t *UnixTime) UnmarshalText(text []byte) error {
	at, err := time.Parse(time.RFC3339, string(text))
	*t = UnixTime(at.Unix())
	return err
}

// CopyState sums up a CopyStatus.
type CopyState string

// The states of a secondary zone, in order of precedence.
const (
	CopyEmpty   CopyState = "empty"   // there has been no transfer, so the names are SERVFAIL
	CopyExpired CopyState = "expired" // the answers are stale
	CopyHeld    CopyState = "held"
	CopyFailing CopyState = "failing"
	CopyOK      CopyState = "ok"
)

func (c *CopyStatus) State(now time.Time) CopyState {
	switch {
	case c.Transferred == 0:
		return CopyEmpty
	case now.Unix() >= int64(c.Expires):
		return CopyExpired
	case c.Held.ID != "":
		return CopyHeld
	case c.Error != "":
		return CopyFailing
	}
	return CopyOK
}

// UnsignedRisk is the warning for a signed zone that is imported or copied.
const UnsignedRisk = `if the parent zone has a DS record for this zone, clients that validate DNSSEC will get SERVFAIL for all its names; ` +
	`"consul doctor" checks for that record`

// Remarks describes which of the primary's records the copy omits.
func (c *CopyStatus) Remarks() (lines []string) {
	if c.Signed {
		lines = append(lines, "the source signs the zone; its signatures and keys are dropped, so clients cannot validate the answers", UnsignedRisk)
	}
	for _, note := range c.Notes {
		lines = append(lines, "left out "+note)
	}
	if more := c.LeftOut - len(c.Notes); more > 0 {
		lines = append(lines, fmt.Sprintf("left out %d more", more))
	}
	return lines
}

// Empty reports whether the zone is a secondary zone that has never been transferred.
func (h *Head) Empty() bool { return h.Settings.Type() == Secondary && h.Copy.Transferred == 0 }

// Readiness reports whether a secondary zone has expired, which makes its answers stale. It returns an error if the zone has never
// been transferred.
func (h *Head) Readiness() (expired bool, err error) {
	if h.Empty() {
		return false, fault.Newf(fault.Unavailable, `DNS zone %s has not been copied from its primary yet: see "consul dns zone status %s"`,
			Display(h.Name), shell.Args(Display(h.Name)))
	}
	return h.Settings.Type() == Secondary && h.Copy.State(time.Now()) == CopyExpired, nil
}

// Severity says how bad the state is for the zone's answers.
func (s CopyState) Severity() condition.Severity {
	switch s {
	case CopyOK:
		return condition.OK
	case CopyEmpty, CopyExpired:
		return condition.Down
	}
	return condition.Degraded
}

// Conditions reports the health of a secondary zone's transfers. Other zones have no conditions.
func (z Description) Conditions(now time.Time) (l condition.List) {
	if z.Type() != Secondary {
		return nil
	}
	cause := z.Copy.Error
	if cause == "" {
		cause = "the leader of the primary datacenter has not reported a check"
	}
	switch state := z.Copy.State(now); state {
	case CopyEmpty:
		l.Add(condition.SecondaryZoneOutdated.As(state.Severity()).With(z.Name),
			"secondary zone %s has never been copied, so lookups in it return SERVFAIL: %s", z.Name, cause)
	case CopyExpired:
		l.Add(condition.SecondaryZoneOutdated.As(state.Severity()).With(z.Name),
			"secondary zone %s expired at %s, so its answers are stale: %s", z.Name, z.Copy.Expires, cause)
	case CopyHeld:
		l.Add(condition.SecondaryZoneOutdated.As(state.Severity()).With(z.Name),
			"a transfer of secondary zone %s is held: %s", z.Name, cause)
	case CopyFailing:
		l.Add(condition.SecondaryZoneOutdated.As(state.Severity()).With(z.Name),
			"secondary zone %s is not being copied, and expires at %s: %s", z.Name, z.Copy.Expires, cause)
	case CopyOK:
		l.Pass("zones", "secondary zone %s has the serial %d of its primary", z.Name, z.Serial)
	}
	if z.Copy.LeftOut > 0 {
		l.Add(condition.SecondaryZoneIncomplete.With(z.Name),
			"secondary zone %s omits records that the servers do not accept: %d", z.Name, z.Copy.LeftOut)
	}
	for _, name := range z.Uncopied {
		problem, remedy := z.uncopiedText(name)
		l.Add(condition.DelegationUncopied.Detailed(remedy), "%s", problem)
	}
	return l
}
