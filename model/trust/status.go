package trust

import (
	"fmt"
	"strings"
	"time"

	"consul.internal/internal/shell"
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
	OlderServer          string         `json:",omitempty"` // on a client agent outside the pool: a server with older keys or an older root

	// The following fields are set only on servers.
	Rebuild       RebuildState   `json:",omitempty"`
	OldTokens     []string       `json:",omitempty"` // machines whose tokens a new root should have replaced
	Unconfirmed   []Unconfirmed  `json:",omitempty"`
	HeldBy        []string       `json:",omitempty"` // the servers that withhold a new root from this one
	StaleRefusals []StaleRefusal `json:",omitempty"`
	Rollback      Rollback       `json:",omitzero"`  // only while it is open
	LaterRootAt   string         `json:",omitempty"` // a client agent that has a root which this server lacks
	// RefusingServers lists the servers of this site that refuse this server, although it has a leader.
	RefusingServers []string `json:",omitempty"`
}

// Unconfirmed describes the Claims of a server.
type Unconfirmed struct {
	Code, Server, Datacenter string
	Changes                  []string
}

// StaleRefusal identifies a server that is behind, and refuses this machine.
type StaleRefusal struct{ Server, Datacenter string }

// CutOff reports whether the status shows a problem that may prevent every server from checking a token.
func (s *Status) CutOff() bool {
	return len(s.Refusals) > 0 || s.Awaited != nil || s.OlderServer != "" || len(s.Clock.Conditions().Faults()) > 0
}

// Conditions reports whether the certificate is being renewed automatically.
func (s *Status) Conditions() (l condition.List) {
	const topic = "enrolment"
	l = append(s.Clock.Conditions(), s.Awaited.Conditions()...)
	for _, refusal := range s.Refusals {
		l.Add(condition.Down, topic, `see "Enrol a machine again" in docs/guides/enrolment.md`, "this machine is refused by %s", refusal)
	}
	l = append(append(l, s.claimConditions()...), s.rollbackConditions()...)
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

// claimConditions reports the servers that have missed a new root, and cannot return by themselves.
func (s *Status) claimConditions() (l condition.List) {
	const topic, guide = "enrolment", `see "A site has missed the new root" in docs/guides/rebuild.md`
	revoke := func(server, datacenter string) string {
		switch {
		case datacenter != s.Machine.Site.Datacenter:
			return fmt.Sprintf(`"consul revoke -site=%s", or "consul revoke -datacenter=%[1]s %s" if only that server was off`,
				shell.Word(datacenter), shell.Args(server))
		case server != s.Machine.Name:
			return fmt.Sprintf(`"consul revoke %s"`, shell.Args(server))
		}
		return "the same command with -discard"
	}
	for _, u := range s.Unconfirmed {
		remedy := fmt.Sprintf(`if you have made all these changes, run "consul confirm %s" on %s. Otherwise run %s; %s`,
			shell.Args(u.Code), s.Machine.Name, revoke(u.Server, u.Datacenter), guide)
		l.Add(condition.Degraded, topic, remedy, "server %s of %s has missed a new root, so these changes that it knows have no effect: %s",
			u.Server, u.Datacenter, strings.Join(u.Changes, "; "))
	}
	for _, server := range s.HeldBy {
		l.Add(condition.Degraded, topic, `run "consul status" on that server, which shows the "consul confirm" command; `+guide,
			"%s withholds its new root, until the enrolments and revocations that this site has learned meanwhile are confirmed", server)
	}
	for _, r := range s.StaleRefusals {
		l.Add(condition.Degraded, topic, fmt.Sprintf("run %s; %s", revoke(r.Server, r.Datacenter), guide),
			"server %s of %s has missed a new root and refuses this machine, so it may follow a thief of the former root", r.Server, r.Datacenter)
	}
	return l
}

// rollbackConditions reports servers that remember less than their client agents.
func (s *Status) rollbackConditions() (l condition.List) {
	const topic, guide = "enrolment", `see "The servers were put back to an image" in docs/guides/enrolment.md`
	if r := s.Rollback; r.IsOpen() {
		remedy := fmt.Sprintf(`first start all other servers of this site, also those that "consul machines" does not list, because they `+
			`may have the later data. If they were put back too, revoke the machines again, and then run "consul confirm %s"; %s`, shell.Args(r.Code()), guide)
		l.Add(condition.Degraded, topic, remedy, "the servers seem to have been put back to an earlier image, because %s had later gossip keys "+
			"at %s; machines that were revoked after the image are trusted again", r.Machine, r.Noticed.Format(time.RFC3339))
	}
	if s.LaterRootAt != "" {
		l.Add(condition.Down, topic, `restore a snapshot from after "consul tls ca replace"; `+guide,
			"this server seems to have been put back to an earlier image, because %s has a later root; machines that were revoked "+
				"after the image are trusted again", s.LaterRootAt)
	}
	for _, server := range s.RefusingServers {
		remedy := fmt.Sprintf(`stop it, run "consul revoke %s" here, and enrol it again; %s`, shell.Args(server), guide)
		l.Add(condition.Down, topic, remedy, "server %s refuses this server and may lead a second history of the data, so its disk seems "+
			"to have been put back before the root was replaced there", server)
	}
	if s.OlderServer != "" {
		l.Add(condition.Down, topic, `run "consul status" on that server; `+guide,
			"server %s has older gossip keys or an older root than this machine, so its disk seems to have been put back", s.OlderServer)
	}
	return l
}
