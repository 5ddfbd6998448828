package judge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file has the commands that enrol and revoke extra client agents and sites, that cancel invitations, and that replace the root
// (docs/guides/enrolment.md).

const (
	// extraService is the service that an invitation lets its machine register.
	extraService = "extra"
	// maxExtras is the number of running extra machines at which no more are invited. Each agent slows the run.
	maxExtras = 4
	// extraSite begins the name of an extra datacenter or branch.
	extraSite = "site-"
)

// enrolment is the state of a run with Layout.Enrolled.
type enrolment struct {
	extras  []*extra
	formers []*former
	// saved has an unused invitation that is in the last backup, so that a restore brings it back after its use.
	saved     [model.Datacenters]*trust.Code
	cancelled []*cancellation
	before    map[*machine]*trust.Identity // at the beginning of the round
	// These are set if the round has an acknowledged replacement. The mutex of the world guards them.
	rootReplaced, tokensReplaced bool
	rekeyedIn                    int // the last round with a command that replaces gossip keys
	orders                       orders
}

// extra is a client agent, or the only server of a site, that enrols during the run. Its DC is the datacenter that has invited it.
//
// A command owns the fields that it sets until the round settles.
type extra struct {
	*machine
	role  trust.Role
	key   []byte
	rival *extra // has the same invitation; optional

	code    *trust.Code // nil if the invitation has failed
	refusal error

	missedBackup         bool // its site was rebuilt from a snapshot that is older than its enrolment
	invitedIn, revokedIn int  // rounds; revoked is set when the revocation is acknowledged
}

// cancellation is an unused invitation that the operator cancels.
type cancellation struct {
	code         *trust.Code
	dc           model.Datacenter
	acknowledged bool
}

func isExtraSite(name string) bool { return strings.HasPrefix(name, extraSite) }

// site returns the name of the machine's own site.
func (x *extra) site() string {
	if x.role.FoundsSite() {
		return extraSite + x.Name
	}
	return x.DC.String()
}

// instanceName returns the name of the machine's own instance of extraService, without the domain. The name of the whole service
// would not do: under a sticky policy for all services, its answer has only one of the instances.
func (x *extra) instanceName() string { return x.Name + "." + extraService + ".service." + x.site() }

// extraDefinition returns the block that defines an instance of extraService.
func extraDefinition(ip, tag string) string {
	return fmt.Sprintf("services { name = %q, address = %q, tags = [%q] }", extraService, ip, tag)
}

// newExtra connects a machine that has only a key.
func (w *world) newExtra(role trust.Role, anchor *machine) *extra {
	name := fmt.Sprintf("%s-x%d", anchor.DC, len(w.enrolment.extras)+1)
	x := &extra{machine: w.newAside(name, anchor), role: role, key: w.newKey(), invitedIn: w.rounds}
	x.Server = role.FoundsSite()
	if x.Server {
		w.changesServers(x.site())
	}
	w.enrolment.extras = append(w.enrolment.extras, x)
	return x
}

// invite creates an invitation for one machine.
func (w *world) invite(at *machine, invitation object) (*trust.Code, error) {
	reply, err := w.order(w.t.Context(), "invite", at, put(mayEnrol, "/v1/enrolment/invite", invitation))
	if err != nil {
		return nil, err
	}
	var out struct{ Code string }
	if err := json.Unmarshal(reply, &out); err != nil {
		return nil, err
	}
	return trust.ParseCode(out.Code)
}

func forClient() object { return object{"Services": []string{extraService}} }

// enrol invites and enrols a client agent. In a third of the cases two machines race for the invitation.
func (w *world) enrol() {
	if len(w.runningExtras()) >= maxExtras {
		return
	}
	dc := w.anyDatacenter()
	racers := []*extra{w.newExtra(trust.Client, pick(w.random, w.clients(dc)))}
	if w.random.IntN(3) == 0 {
		racers = append(racers, w.newExtra(trust.Client, pick(w.random, w.clients(dc))))
		racers[0].rival, racers[1].rival = racers[1], racers[0]
	}
	w.enrolMeanwhile(racers, w.enrolment.saved[dc], forClient())
	w.enrolment.saved[dc] = nil
}

// enrolSite invites and enrols the first server of a datacenter or a branch.
func (w *world) enrolSite() {
	if len(w.runningExtras()) >= maxExtras {
		return
	}
	x, invitation := w.newExtraSite()
	w.enrolMeanwhile([]*extra{x}, nil, invitation)
}

// newExtraSite connects the first server of a datacenter or a branch, and returns the request for its invitation.
func (w *world) newExtraSite() (*extra, object) {
	x := w.newExtra(pick(w.random, []trust.Role{trust.NewDatacenter, trust.NewBranch}), pick(w.random, w.clients(w.anyTrusted())))
	return x, object{"Role": x.role, "Site": x.site(), "Services": []string{extraService}}
}

// enrolMeanwhile lets machines enrol with a code while the round goes on. Without one, it first creates the invitation.
func (w *world) enrolMeanwhile(racers []*extra, code *trust.Code, invitation object) {
	at := w.anyRunning(racers[0].DC)
	// An enrolment takes a few round trips, which a fault seldom hits. The operator therefore interrupts some first attempts.
	first := pick(w.random, []time.Duration{commandLimit, between(w.random, 4*lanDelay, 12*lanDelay)})
	w.commands.Go(func() {
		if code == nil {
			if code, _ = w.invite(at, invitation); code == nil {
				return
			}
		}
		for _, x := range racers {
			x.code, x.DC = code, datacenterNamed(code.Datacenter) // the primary datacenter invites all sites
			w.commands.Go(func() {
				ctx, cancel := context.WithTimeout(w.t.Context(), commandLimit)
				defer cancel()
				for limit := first; w.tryEnrolment(ctx, x, limit) != nil && sleep.For(ctx, time.Second); limit = commandLimit {
					w.count(&w.counts.Rare, rareRepeated)
				}
			})
		}
	})
}

// tryEnrolment is "consul enroll". It returns an error if the machine is neither enrolled nor refused.
func (w *world) tryEnrolment(ctx context.Context, x *extra, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var e *identity.EnrolResult
	err := w.attempt(ctx, "enroll", x.machine, "invitation "+x.code.ID(), func(ctx context.Context) (err error) {
		e, err = identity.Enrol(ctx, x.host.Dial, identity.Application{Code: x.code, Name: x.Name, Key: x.key})
		return err
	})
	if identity.IsRefusal(err) {
		x.refusal = err
		return nil
	}
	if err != nil {
		return err
	}
	x.enrolled, x.args = e, append(w.asideArguments(x.machine, e), "-hcl", extraDefinition(x.ip, x.Name))
	if err := errors.Join(identity.Save(w.identityDir(x.machine), e.Identity), w.startAside(x.machine)); err != nil {
		w.fail(Failure{Enrolment, err.Error()})
	}
	return nil
}

func revocationOf(x *extra) call {
	if x.role.FoundsSite() {
		return put(mayEnrol, "/v1/enrolment/revoke", object{"Site": x.site()})
	}
	return put(mayEnrol, "/v1/enrolment/revoke", object{"Node": x.Name})
}

// noteRevocation notes that the operator is about to revoke an extra machine or site.
func (w *world) noteRevocation(x *extra) {
	x.revokedIn = w.rounds
	w.noteRekeying()
	if x.Server {
		w.change(func() { w.enrolment.orders.revokeSite(x.site()) })
	}
}

// revoke revokes an extra machine or site, which keeps running. In every second round, a client agent's invitation is kept.
func (w *world) revoke() {
	valid := slices.DeleteFunc(w.runningExtras(), func(x *extra) bool { return x.revokedIn > 0 })
	if len(valid) == 0 {
		return
	}
	x := pick(w.random, valid)
	w.noteRevocation(x)
	at := w.anyRunning(x.DC)
	revocation, cause := revocationOf(x), "is stolen"
	if !x.Server && w.rounds%2 == 0 {
		revocation, cause = put(mayEnrol, "/v1/enrolment/revoke", object{"KeepInvitationOf": []string{x.Name}}), "is retired"
	}
	w.note("        %s %s", x, cause)
	w.commands.Go(func() {
		_, err := w.order(w.t.Context(), "revoke", at, revocation)
		x.revoked = err == nil
	})
}

func (c *cancellation) call() call { return put(mayEnrol, "/v1/enrolment/cancel/"+c.code.ID(), nil) }

// cancelInvitation cancels the invitation that is in the last backup.
func (w *world) cancelInvitation() {
	dc := w.anyDatacenter()
	if w.enrolment.saved[dc] == nil {
		return
	}
	c, at := &cancellation{code: w.enrolment.saved[dc], dc: dc}, w.anyRunning(dc)
	w.enrolment.saved[dc], w.enrolment.cancelled = nil, append(w.enrolment.cancelled, c)
	w.commands.Go(func() {
		_, err := w.order(w.t.Context(), "invite cancel", at, c.call())
		c.acknowledged = err == nil
	})
}

// replaceRoot also replaces the tokens of the machines in every second round, as after a theft.
func (w *world) replaceRoot() {
	at, tokens := w.anyRunning(w.anyTrusted()), w.rounds%2 == 0
	w.change(func() { w.enrolment.orders.roots++ })
	w.noteRekeying()
	w.commands.Go(func() {
		if _, err := w.order(w.t.Context(), "tls ca replace", at, put(mayEnrol, "/v1/enrolment/replace-root", object{"Tokens": tokens})); err == nil {
			w.change(func() { w.enrolment.rootReplaced, w.enrolment.tokensReplaced = true, tokens })
		}
	})
}

// prepareEnrolment creates the invitations for the next backup. It stops the machines that were revoked before the last round.
func (w *world) prepareEnrolment() {
	for _, x := range w.runningExtras() {
		if x.revoked && x.revokedIn < w.rounds {
			w.stopAside(x.machine)
		}
	}
	for dc := range w.layout.datacenters() {
		w.await(func() (err error) {
			w.enrolment.saved[dc], err = w.invite(w.servers(dc)[0], forClient())
			return err
		})
	}
	w.change(func() { w.enrolment.orders = orders{} })
	w.enrolment.before, w.enrolment.rootReplaced, w.enrolment.tokensReplaced = map[*machine]*trust.Identity{}, false, false
	for _, m := range w.active() {
		w.enrolment.before[m] = w.identityOf(m)
	}
}

// enrolmentStatus returns what "consul status" knows about the enrolment of a machine.
func (w *world) enrolmentStatus(m *machine) (s trust.Status) {
	w.decode(w.must(m, http.MethodGet, "/v1/agent/enrolment", nil), &s)
	return s
}
