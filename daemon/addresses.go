package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/advertised"
	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/internal/tlsx"
)

const (
	// lookEvery is how often the agent polls the machine's addresses.
	lookEvery = 2 * time.Second
	// settleTime is how long a new address must last before the agent moves to it. An IPv6 address cannot be bound in its first
	// two seconds, and a DHCP client may bring the old address back.
	settleTime = 3 * time.Second
	// handOverEvery is the minimum interval between leadership transfer attempts by a leader that has lost its address.
	handOverEvery = 10 * time.Second
	// lookWarning is the minimum interval between warnings that the machine's addresses cannot be read.
	lookWarning = time.Hour
)

// Move is the error with which a client agent stops in order to restart at a new address, or with a new node ID. The caller must
// close the old Daemon, then create a new Daemon from Move.Settings with Options.Move set.
type Move struct {
	Settings *configs.Settings
	tokens   *tokens.Store
	watch    *advertised.Watch
}

func (m *Move) Error() string {
	return fmt.Sprintf("the agent moves to the address %s", m.Settings.Addresses.AdvertiseLAN)
}

// addressWatcher reacts when the machine loses or regains one of the agent's advertised addresses. Only the watchAddresses
// goroutine uses it.
type addressWatcher struct {
	*Daemon
	reported   []netip.Addr // lost addresses that have already been logged
	reason     string       // why the agent does not move, as last logged
	target     []netip.Addr // the addresses that the agent would advertise after moving
	since      time.Time    // when target was first seen
	handOver   logx.Throttle
	unreadable logx.Throttle
}

// newAddressWatch starts tracking the advertised addresses. After a move to a new address, it also inherits the previous Daemon's
// in-memory tokens and address state.
func (d *Daemon) newAddressWatch() {
	var before *advertised.Watch
	if m := d.opts.Move; m != nil {
		before = m.watch
		d.tokens.Inherit(m.tokens)
		d.opts.Move = nil // let the previous Daemons' settings be garbage collected
	}
	d.addresses = advertised.New(d.opts.Host, d.settings.Addresses.Advertised(), before)
	_, _ = d.addresses.Look() // watchAddresses reports an error
	d.noteOwnAddresses()
}

// addressLost reports whether the machine no longer has the agent's advertised LAN address.
func (d *Daemon) addressLost() bool { return d.addresses.IsLost(d.settings.Addresses.AdvertiseLAN) }

// lostAdvertised returns the lost addresses that the agent still advertises. It omits addresses that the agent has already moved
// away from.
func (d *Daemon) lostAdvertised(lost []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(lost), func(a netip.Addr) bool {
		return !slices.ContainsFunc(d.settings.Addresses.Advertised(), func(own netip.Addr) bool { return own.WithZone("") == a })
	})
}

// openAddressWatch starts the watchAddresses goroutine. Close stops it before closing the components that it uses.
func (d *Daemon) openAddressWatch(life context.Context) {
	if d.opts.Host.Addrs == nil {
		return
	}
	ctx, cancel := context.WithCancel(life)
	var wg sync.WaitGroup
	wg.Go(func() { d.watchAddresses(ctx) })
	d.onClose("watch of addresses", func() error {
		cancel()
		wg.Wait()
		return nil
	})
}

// watchAddresses polls the machine's addresses until ctx is done or the agent moves to a new address.
func (d *Daemon) watchAddresses(ctx context.Context) {
	w := &addressWatcher{Daemon: d}
	for moved := false; !moved && sleep.For(ctx, lookEvery); {
		lost, err := d.addresses.Look()
		d.noteOwnAddresses()
		if err != nil && w.unreadable.Allow(lookWarning) {
			d.log.Warn("cannot list this machine's addresses, so the agent will not notice if one is removed; retrying", zap.Error(err))
		}
		d.local.SetLostAddresses(lost)
		w.report(d.lostAdvertised(lost))
		switch {
		case len(w.reported) == 0:
			w.reason, w.target = "", nil
		case d.store != nil:
			w.stepDown(ctx)
		default:
			moved = w.tryMove(ctx, lost)
		}
	}
}

// report logs the advertised addresses that were lost or regained since the last call.
func (w *addressWatcher) report(lost []netip.Addr) {
	remedy := "the agent moves if its configuration gives another address of that interface"
	if w.store != nil {
		remedy = "bring the address back, or restart this server with its new one"
	}
	for _, a := range lost {
		if !slices.Contains(w.reported, a) {
			w.log.Error("this machine has lost an advertised address; "+advertised.Effect+"; "+remedy,
				zap.Stringer("address", a), zap.String("interface", w.addresses.Interface(a)))
		}
	}
	for _, a := range w.reported {
		if !slices.Contains(lost, a) {
			w.log.Info("this machine has its advertised address again", zap.Stringer("address", a))
		}
	}
	w.reported = lost
}

// stepDown transfers leadership if this server is the leader and has lost its advertised address. Such a server can still dial its
// peers from a new address and win elections, but forwarded writes cannot reach it.
func (w *addressWatcher) stepDown(ctx context.Context) {
	if !w.store.IsLeader() || len(w.pools.Servers()) < 2 || !w.addressLost() || !w.handOver.Allow(handOverEvery) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	err := w.store.Members().TransferLeadership(ctx, "")
	if err != nil && w.store.IsLeader() { // Even a successful transfer returns an error, because the new leader cannot reach this server.
		w.log.Warn("could not hand over leadership after the loss of this server's address; retrying", zap.Error(err))
	}
}

// tryMove stops the agent with a Move once the configuration has resolved to the same new addresses for settleTime.
func (w *addressWatcher) tryMove(ctx context.Context, lost []netip.Addr) (moved bool) {
	to, err := w.settings.Relocate(w.opts.Host, lost, w.addresses.Interface)
	if err == nil {
		err = w.addresses.CheckMove(to.Advertised())
	}
	switch {
	case err != nil:
		w.target = nil
	case !slices.Equal(w.target, to.Advertised()):
		w.target, w.since = to.Advertised(), time.Now()
	case time.Since(w.since) >= settleTime:
		if err = w.move(ctx, to); err == nil {
			return true
		}
	}
	if err != nil && err.Error() != w.reason {
		w.reason = err.Error()
		w.log.Warn("the agent cannot move to another address yet; it keeps trying, and a restart may select an address of any interface",
			zap.Error(err))
	}
	return false
}

// move stops the agent with a Move error, so that it restarts at the given addresses.
func (d *Daemon) move(ctx context.Context, to configs.Addresses) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next, err := d.settingsAfterMove(to)
	if err != nil {
		return err
	}
	d.log.Info("moving to another address; the agent restarts within this process",
		zap.Stringers("lost", d.lostAdvertised(d.addresses.Lost())), zap.Stringer("address", to.AdvertiseLAN))
	d.skipDrains()
	if !d.addressLost() {
		d.AnnounceRestart(ctx) // only a tagged address was lost, so gossip still works
	}
	d.finishWithMove(next)
	return nil
}

// settingsAfterMove returns the settings with which the agent restarts at the given addresses. It refuses if the restarted agent would
// fail to start, or if the restart would change other settings too. The caller holds d.mu.
func (d *Daemon) settingsAfterMove(to configs.Addresses) (*configs.Settings, error) {
	latest := d.latest.Load()
	if keys := d.changes(latest, latest).NeedRestart; len(keys) > 0 {
		return nil, fmt.Errorf("a move would also apply %s, which a reload has left for the next restart", strings.Join(keys, ", "))
	}
	if !d.present.Load() {
		return nil, errors.New("the agent is leaving")
	}
	next, err := latest.MovedTo(d.opts.Host, d.settings.Node.Name, to)
	if err != nil {
		return nil, err
	}
	_, err = tlsx.New(tlsConfig(next))
	return next, errors.Join(err, Check(next))
}

// finishWithMove stops the agent, so that it restarts with next. The caller holds d.mu.
func (d *Daemon) finishWithMove(next *configs.Settings) {
	d.moving = true
	d.finish(&Move{Settings: next, tokens: d.tokens, watch: d.addresses})
}

// lostAddressStats maps each lost advertised address to the name of its former interface.
func (d *Daemon) lostAddressStats() map[string]string {
	stats := map[string]string{}
	for _, a := range d.lostAdvertised(d.addresses.Lost()) {
		stats[a.String()] = d.addresses.Interface(a)
	}
	return stats
}
