package daemon

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"consul.internal/dnsserver/readiness"
	"consul.internal/internal/sleep"
	"consul.internal/steer"
)

// trackReadiness follows the state of d.dns until ctx is done.
// An agent without shared addresses samples the state less often, to reduce the cost.
func (d *Daemon) trackReadiness(ctx context.Context) {
	t := &readiness.Tracker{Alive: d.dns.Alive, Current: d.namesAreCurrent, Clock: d.opts.Clock, Interval: steer.StaleAfter}
	if len(d.settings.DNS.SharedAddresses) > 0 {
		t.Interval = 250 * time.Millisecond
	}
	d.readiness = t
	d.wg.Go(func() { t.Run(ctx) })
}

// namesAreCurrent returns nil if the agent has current answers for its own datacenter, and otherwise an error that says why not.
func (d *Daemon) namesAreCurrent(ctx context.Context) error {
	if d.store != nil {
		_, state, err := d.views.all.Node(ctx, "", d.settings.Node.Name)
		if err == nil && state.Stale {
			return errors.New("this server answers from memory, because it is not in step with a leader or cannot check its DNS token")
		}
		return err
	}
	switch status := d.views.names.Status(); {
	case status.InvalidToken:
		return errors.New("the servers do not accept the agent's DNS token")
	case status.Stale:
		return errors.New("the agent answers from memory, because it cannot reach an up-to-date server")
	case status.AwaitsRestore:
		return errors.New("the agent answers from memory, because the servers are a new cluster that awaits its restore")
	}
	return nil
}

func (d *Daemon) dnsState(ctx context.Context) readiness.Status {
	if d.readiness == nil {
		return readiness.Status{State: readiness.Down, Reason: "DNS is off: set ports.dns"}
	}
	status := d.readiness.Status(ctx)
	status.SharedAddresses, status.Listener = d.settings.DNS.Shared(), d.dns.ProbeAddr()
	return status
}

// withdraw reports the agent's state as down. An agent with shared addresses then keeps answering until the routers have reacted.
func (d *Daemon) withdraw(ctx context.Context) {
	d.withdrawing.Do(func() {
		if d.readiness == nil {
			return
		}
		d.readiness.Stop()
		if len(d.settings.DNS.SharedAddresses) > 0 {
			wait := max(readiness.WithdrawTime, d.settings.Leaving.DrainTime)
			d.log.Info("reporting the state as down, and still answering until the shared addresses have moved", zap.Duration("wait", wait))
			sleep.For(ctx, wait)
		}
	})
}

// skipDrains lets Close begin at once, for a restart. The shared addresses stay, and the sidecars are unavailable for less time.
func (d *Daemon) skipDrains() {
	d.withdrawing.Do(func() {})
	d.draining.Do(func() {})
}
