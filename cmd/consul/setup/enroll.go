package setup

import (
	"context"
	"errors"
	"net"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/cmd/consul/command"
	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
	"consul.internal/rpc/link"
)

// attempts is how often each server is tried. The pauses in between outlast an election.
const attempts = 4

// enrollRun is one run of "consul enroll".
type enrollRun struct {
	*setup
	file     string
	dial     identity.Dial
	progress progress
}

func enrollCommand(a *command.App) *command.Command {
	c := a.New("consul enroll [options]", "Adds this machine to a cluster, with an invitation",
		`Asks for an invitation from "consul invite", or reads it from -file, CONSUL_INVITATION or
standard input. It verifies the servers, and gets this machine's certificate, gossip keys
and tokens over their port 8300, through HTTPS_PROXY if that is set. It then writes
/etc/consul.d/enrolment.hcl, starts the unit, and waits until DNS answers.

    $ sudo consul enroll

The data of the package's default server is moved aside. An interrupted run can be
repeated, and a second run changes nothing. See docs/guides/enrolment.md.`)
	r := &enrollRun{setup: newSetup(c), dial: link.DialServer}
	c.Flags.StringVar(&r.file, "file", "", "File that holds the invitation, or - for standard input.")
	c.Do = func(args []string) error {
		if len(args) > 0 {
			return command.Failure("Error: the invitation cannot be an argument, because other users could see it: " +
				"paste it at the prompt, or use -file")
		}
		if err := r.run(context.Background(), r.create, r.hasInvitationOf); err != nil {
			return command.Failure("Error: %s", err)
		}
		return nil
	}
	return c
}

func (r *enrollRun) create(ctx context.Context) (err error) {
	if r.progress, err = r.loadProgress(); err != nil {
		return err
	}
	if r.existing {
		return r.move(ctx)
	}
	if err := r.checkNew(); err != nil {
		return err
	}
	code, err := r.readInvitation()
	if err != nil {
		return err
	}
	e, err := r.apply(ctx, identity.Application{Code: code, Name: r.node})
	if err != nil {
		return err
	}
	if err := r.clearData(ctx); err != nil {
		return err
	}
	return r.install(e, "")
}

// apply redeems the invitation. After a failure, the key stays on the disk only if the servers may have recorded it.
func (r *enrollRun) apply(ctx context.Context, a identity.Application) (e *identity.EnrolResult, err error) {
	recorded := r.progress.Key != nil
	if !recorded {
		if r.progress.Key, err = trust.NewKey(); err != nil {
			return nil, err
		}
	}
	if err := r.saveProgress(r.progress); err != nil {
		return nil, err
	}
	a.Key = r.progress.Key
	for attempt := 1; ; attempt++ {
		if e, err = identity.Enrol(ctx, r.connect, a); err == nil {
			return e, nil
		}
		unanswered := errors.Is(err, fault.Unavailable)
		recorded = recorded || (unanswered && !errors.Is(err, enroll.ErrNoEnrolment))
		if attempt == attempts || (!unanswered && !errors.Is(err, fault.NoRoute)) {
			break
		}
		sleep.For(ctx, sleep.Jitter(time.Duration(attempt)*time.Second))
	}
	if recorded && !errors.Is(err, fault.Denied) { // the servers deny a recorded key only if it is revoked
		return nil, err
	}
	return nil, errors.Join(err, durable.Remove(r.progressFile))
}

// connect dials a server. Without -bind, the first connection also chooses the machine's address.
func (r *enrollRun) connect(ctx context.Context, addr string) (net.Conn, error) {
	c, err := r.dial(ctx, addr)
	if err != nil || r.bind != "" || r.existing {
		return c, err
	}
	if err := r.bindLike(c, addr); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}
