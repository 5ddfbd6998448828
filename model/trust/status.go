package trust

import (
	"strings"
	"time"

	"consul.internal/model/condition"
)

// Status is the body of GET /v1/agent/enrolment.
type Status struct {
	Machine              Machine
	Root                 string // the KeyID of the newest root
	Expires, RootExpires time.Time
	Clock                Clock          `json:",omitzero"`
	Awaited              *BootstrapWait `json:",omitempty"`
	Unsaved              bool           // the last change is not on the disk
	Refusals             []string       // why servers refuse this machine
	RevokedServers       []string       `json:",omitempty"` // see Ledger.RevokedServers

	// The following fields are set only on servers.
	Rebuild   RebuildState `json:",omitempty"`
	OldTokens []string     `json:",omitempty"` // machines whose tokens a new root should have replaced
}

// CutOff reports whether the status shows a problem that may prevent every server from checking a token.
func (s *Status) CutOff() bool {
	return len(s.Refusals) > 0 || s.Awaited != nil || len(s.Clock.Conditions().Faults()) > 0
}

// Conditions reports whether the certificate is being renewed automatically.
func (s *Status) Conditions() (l condition.List) {
	const topic = "enrolment"
	l = append(s.Clock.Conditions(), s.Awaited.Conditions()...)
	for _, refusal := range s.Refusals {
		l.Add(condition.Down, topic, `see "Enrol a machine again" in docs/guides/enrolment.md`, "this machine is refused by %s", refusal)
	}
	if s.Rebuild == Void {
		l.Add(condition.Down, topic, `switch this server off, or see "A former server answers" in docs/guides/rebuild.md`,
			"no machine follows this rebuild of %s, because a former server has answered", s.Machine.Site.Datacenter)
	}
	if n := len(s.OldTokens); n > 0 {
		l.Add(condition.Degraded, topic, "if these machines or their servers run release 0.4.0, upgrade them; "+
			`otherwise run "consul federation status"`,
			"machines still have tokens that a stolen server may know (%d): %s", n, strings.Join(s.OldTokens[:min(n, 20)], ", "))
	}
	if s.Unsaved {
		l.Add(condition.Degraded, topic, "check the disk and the permissions of identity_dir", "the agent cannot save its identity")
	}
	if time.Until(s.Expires) < leafLife/2 {
		l.Add(condition.Degraded, topic, "check the clock, and that this machine can reach the server port",
			"the certificate was not renewed, and is valid until %s", s.Expires.Format(time.DateOnly))
	}
	if time.Until(s.RootExpires) < 180*day {
		l.Add(condition.Advice, topic, "run: consul tls ca replace", "the root certificate expires on %s", s.RootExpires.Format(time.DateOnly))
	}
	if len(l) == 0 {
		l.Add(condition.OK, topic, "", "the certificate renews itself, and is valid until %s", s.Expires.Format(time.DateOnly))
	}
	return l
}
