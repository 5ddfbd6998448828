package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
	"consul.internal/test/notes"
)

// This file has the commands that enrol and revoke extra client agents, and that replace the root (docs/guides/enrolment.md).

const (
	// extraService is the service that an invitation lets its machine register.
	extraService = "extra"
	// maxExtras is the number of running extra machines at which no more are invited. Each agent slows the run.
	maxExtras = 6
)

// enrolment is the state of a run with Layout.Enrolled.
type enrolment struct {
	extras []*extra
	// saved has an unused invitation that is in the last backup, so that a restore brings it back after its use.
	saved [model.Datacenters]*trust.Code
	root  string // at the beginning of the round
	// rootReplaced is set if the round has an acknowledged replacement. The mutex of the world guards it.
	rootReplaced bool
}

// extra is a client agent that enrols during the run. It is not among the machines of the world, so no fault picks it and
// package model does not judge its answers. It shares the cuts of a neighbour instead.
//
// A command owns the fields that it sets until the round settles.
type extra struct {
	*machine
	key   []byte
	rival *extra // has the same invitation; optional

	code     *trust.Code     // nil if the invitation has failed
	enrolled *trust.Identity // as the enrolment has returned it
	refusal  error

	invitedIn, revokedIn int  // rounds
	revoked              bool // the revocation is acknowledged
}

// newExtra connects a machine that has only a key.
func (w *world) newExtra(neighbour *machine) *extra {
	n := len(w.enrolment.extras) + 1
	addr := netip.AddrFrom4([4]byte{10, 0, byte(100 + n>>8), byte(n)})
	m := &machine{Agent: model.Agent{Name: fmt.Sprintf("%s-x%d", neighbour.DC, n), DC: neighbour.DC}, index: len(w.machines) + n}
	m.nic.Store(&addr)
	m.ip, m.host = addr.String(), w.net.Host(addr.String())
	w.change(func() {
		neighbour.beside = append(neighbour.beside, m.ip)
		for _, other := range w.machines {
			w.wire(neighbour, other)
			w.wire(other, neighbour)
		}
	})
	x := &extra{machine: m, key: w.newKey(), invitedIn: w.rounds}
	w.enrolment.extras = append(w.enrolment.extras, x)
	return x
}

func (w *world) runningExtras() []*extra {
	return slices.DeleteFunc(slices.Clone(w.enrolment.extras), func(x *extra) bool { return w.running(x.machine) == nil })
}

// invite creates an invitation for one client agent.
func (w *world) invite(at *machine) (*trust.Code, error) {
	reply, err := w.order(w.t.Context(), "invite", at, put(mayEnrol, "/v1/enrolment/invite", object{"Services": []string{extraService}}))
	if err != nil {
		return nil, err
	}
	var out struct{ Code string }
	if err := json.Unmarshal(reply, &out); err != nil {
		return nil, err
	}
	return trust.ParseCode(out.Code)
}

// enrol invites and enrols a machine. In a third of the cases two machines race for the invitation.
func (w *world) enrol() {
	if len(w.runningExtras()) >= maxExtras {
		return
	}
	dc := w.anyDatacenter()
	racers := []*extra{w.newExtra(pick(w.random, w.clients(dc)))}
	if w.random.IntN(3) == 0 {
		racers = append(racers, w.newExtra(pick(w.random, w.clients(dc))))
		racers[0].rival, racers[1].rival = racers[1], racers[0]
	}
	at, code := w.anyRunning(dc), w.enrolment.saved[dc]
	w.enrolment.saved[dc] = nil
	// An enrolment takes a few round trips, which a fault seldom hits. The operator therefore interrupts some first attempts.
	first := pick(w.random, []time.Duration{commandLimit, between(w.random, 4*lanDelay, 12*lanDelay)})
	w.commands.Go(func() {
		if code == nil {
			if code, _ = w.invite(at); code == nil {
				return
			}
		}
		for _, x := range racers {
			x.code = code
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
	var e *identity.Enrolled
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
	x.enrolled = e.Identity
	if err := w.startExtra(x.machine, e); err != nil {
		w.fail(Failure{Enrolment, fmt.Sprintf("%s does not start: %v", x, err)})
	}
	return nil
}

// startExtra starts an agent with only the files and tokens of its enrolment.
func (w *world) startExtra(m *machine, e *identity.Enrolled) error {
	if err := identity.Save(w.identityDir(m), e.Identity); err != nil {
		return err
	}
	settings, _, err := configs.Load([]string{
		"-node-id=" + m.id(), "-bind=0.0.0.0", "-recursor=" + recursorIP, "-http-port=-1", "-dns-port=-1", "-data-dir=" + w.dataDir(m),
		"-hcl", e.Config(w.identityDir(m)), "-hcl", fmt.Sprintf("services { name = %q, address = %q }", extraService, m.ip),
	}, m.system())
	if err != nil {
		return err
	}
	opts := daemon.Options{
		Logger: w.log.Named(m.Name), Network: m.host, Host: m.system(), TestKinds: notes.Kinds(),
		Clock: func(time.Time) time.Duration { return 0 },
	}
	agent, err := w.opts.Start(w.t.Context(), settings, opts)
	w.change(func() { m.agent = agent })
	return err
}

func revocationOf(x *extra) call {
	return put(mayEnrol, "/v1/enrolment/revoke", object{"Node": x.Name})
}

// revoke revokes an extra machine, which keeps running.
func (w *world) revoke() {
	valid := slices.DeleteFunc(w.runningExtras(), func(x *extra) bool { return x.revokedIn > 0 })
	if len(valid) == 0 {
		return
	}
	x := pick(w.random, valid)
	x.revokedIn = w.rounds
	at := w.anyRunning(x.DC)
	w.note("        %s is stolen", x)
	w.commands.Go(func() {
		_, err := w.order(w.t.Context(), "revoke", at, revocationOf(x))
		x.revoked = err == nil
	})
}

// replaceRoot also replaces the tokens of the machines in every second round, as after a theft.
func (w *world) replaceRoot() {
	at, body := w.anyRunning(w.anyDatacenter()), object{"Tokens": w.rounds%2 == 0}
	w.commands.Go(func() {
		if _, err := w.order(w.t.Context(), "tls ca replace", at, put(mayEnrol, "/v1/enrolment/replace-root", body)); err == nil {
			w.change(func() { w.enrolment.rootReplaced = true })
		}
	})
}

// prepareEnrolment creates the invitations for the next backup. It stops the machines that were revoked before the last round.
func (w *world) prepareEnrolment() {
	for _, x := range w.runningExtras() {
		if x.revoked && x.revokedIn < w.rounds {
			w.stopExtra(x)
		}
	}
	for dc := range w.layout.datacenters() {
		w.await(func() (err error) {
			w.enrolment.saved[dc], err = w.invite(w.servers(dc)[0])
			return err
		})
	}
	w.enrolment.root, w.enrolment.rootReplaced = w.identityOf(w.machines[0]).Ledger.RootID(), false
}

// stopExtra ends an agent. The host stays up, because the judge goes on trying the machine's certificate from there.
func (w *world) stopExtra(x *extra) {
	w.kill(x.machine, false)
	x.closing.Wait()
	x.host.Up()
}

func (w *world) stopExtras() {
	for _, x := range w.runningExtras() {
		w.stopExtra(x)
	}
}
