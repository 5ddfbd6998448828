package dnszone

import (
	"fmt"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/condition"
)

// CopyStatus says how the copying of a secondary zone goes. The leader of the primary datacenter writes it.
type CopyStatus struct {
	From        string   `cbor:",omitempty" json:",omitempty"` // the primary of the last transfer; "" after a restore of the zone alone
	Transferred UnixTime `cbor:",omitempty" json:",omitempty"` // 0 before the first transfer
	// Contact is when a primary last had the zone's serial. It lags while the checks succeed, so that they need no write.
	Contact UnixTime `cbor:",omitempty" json:",omitempty"`
	Expires UnixTime `cbor:",omitempty" json:",omitempty"` // agents mark their answers as stale from then on
	Error   string   `cbor:",omitempty" json:",omitempty"` // why the last check has failed
	Held    Held     `cbor:",omitzero" json:",omitzero"`
	Signed  bool     `cbor:",omitempty" json:",omitempty"` // the source has signatures, which are dropped
	LeftOut int      `cbor:",omitempty" json:",omitempty"` // how many records of the source a zone cannot have
	Notes   []string `cbor:",omitempty" json:",omitempty"` // names the first of them
}

// Held describes a transfer that waits until somebody accepts it.
type Held struct {
	ID      string // a fingerprint of the transfer's result
	From    string
	Serial  uint32
	Deletes int // records
}

// UnixTime is a time in seconds. JSON has it in the format of RFC 3339.
type UnixTime int64

func (t UnixTime) String() string { return time.Unix(int64(t), 0).UTC().Format(time.RFC3339) }

// MarshalText implements encoding.TextMarshaler.
func (t UnixTime) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *UnixTime) UnmarshalText(text []byte) error {
	at, err := time.Parse(time.RFC3339, string(text))
	*t = UnixTime(at.Unix())
	return err
}

// CopyState sums up a CopyStatus.
type CopyState string

// The states of a secondary zone. The first one that applies counts.
const (
	CopyEmpty   CopyState = "empty"   // there has been no transfer, so the names are SERVFAIL
	CopyExpired CopyState = "expired" // the answers are stale
	CopyHeld    CopyState = "held"
	CopyFailing CopyState = "failing"
	CopyOK      CopyState = "ok"
)

// State returns the state at a time.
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

// Remarks says what the copy lacks of the source's records.
func (c *CopyStatus) Remarks() (lines []string) {
	if c.Signed {
		lines = append(lines, "the source signs the zone; its signatures and keys are dropped, so clients cannot validate the answers")
	}
	for _, note := range c.Notes {
		lines = append(lines, "left out "+note)
	}
	if more := c.LeftOut - len(c.Notes); more > 0 {
		lines = append(lines, fmt.Sprintf("left out %d more", more))
	}
	return lines
}

// Empty reports whether the zone is a secondary one that has had no transfer yet.
func (h *Head) Empty() bool { return h.Settings.Type() == Secondary && h.Copy.Transferred == 0 }

// Readiness reports whether the answers of a zone are stale because it has expired, or returns an error if it has none yet.
func (h *Head) Readiness() (expired bool, err error) {
	if h.Empty() {
		return false, fault.Newf(fault.Unavailable, `DNS zone %s has not been copied from its primary yet: see "consul dns zone status %[1]s"`,
			Display(h.Name))
	}
	return h.Settings.Type() == Secondary && h.Copy.State(time.Now()) == CopyExpired, nil
}

// ForAgents returns the zone as it is pushed. Release 0.3.0 does not know an Empty zone, and would answer NXDOMAIN. Such a zone
// therefore gets a wildcard that is a loop of CNAME records, which is SERVFAIL there.
func (z *Zone) ForAgents() *Zone {
	if z == nil || !z.Empty() {
		return z
	}
	target, err := CNAME.ParseData("*." + z.Name)
	if err != nil { // the zone's name leaves no room for names below it
		return z
	}
	return z.with(z.Head, []*Set{{Name: "*." + z.Name, Type: CNAME, Data: []Data{target}}})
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

// Conditions says how the copying of a secondary zone goes. Other zones have no conditions.
func (z Description) Conditions(now time.Time) (l condition.List) {
	if z.Type() != Secondary {
		return nil
	}
	remedy := `check the primary; "consul dns zone status ` + z.Name + `" shows the details`
	cause := z.Copy.Error
	if cause == "" {
		cause = "the leader of the primary datacenter has not reported a check"
	}
	switch state := z.Copy.State(now); state {
	case CopyEmpty:
		l.Add(state.Severity(), "zones", remedy, "secondary zone %s has never been copied, so its names are SERVFAIL: %s", z.Name, cause)
	case CopyExpired:
		l.Add(state.Severity(), "zones", remedy, "secondary zone %s expired at %s, so its answers are stale: %s", z.Name, z.Copy.Expires, cause)
	case CopyHeld:
		l.Add(state.Severity(), "zones", remedy, "a transfer of secondary zone %s is held: %s", z.Name, cause)
	case CopyFailing:
		l.Add(state.Severity(), "zones", remedy, "secondary zone %s is not being copied, and expires at %s: %s", z.Name, z.Copy.Expires, cause)
	case CopyOK:
		l.Add(condition.OK, "zones", "", "secondary zone %s has the serial %d of its primary", z.Name, z.Serial)
	}
	if z.Copy.LeftOut > 0 {
		l.Add(condition.Advice, "zones", `correct them at the primary; "consul dns zone status `+z.Name+`" names them`,
			"secondary zone %s lacks records that a zone cannot have here: %d", z.Name, z.Copy.LeftOut)
	}
	return l
}
