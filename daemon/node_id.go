package daemon

import (
	"context"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/nodeid"
	"consul.internal/gossip"
	"consul.internal/internal/sleep"
)

const (
	// redrawRetry is the pause after a failed attempt to draw a new node ID.
	redrawRetry = 30 * time.Second
	// holderWait is how long a machine with a new name and address waits for an answer at its former address, before it registers.
	holderWait = time.Second
)

// openIDWatch lets a client agent draw a new node ID if another running agent has its ID, as happens when machines start from one
// disk image. Raft knows a server by its ID, the copy of an enrolled machine needs a new identity, and a configured ID is the
// operator's choice, so those agents only report the conflict.
func (d *Daemon) openIDWatch() {
	if d.settings.Server.Enabled || d.keeper != nil || d.settings.Node.ID != "" {
		return
	}
	pool := d.pools.LAN()
	pool.GoUntilLeave(func(ctx context.Context) {
		for {
			holder, found := pool.AwaitIDHolder(ctx)
			if !found {
				return
			}
			err := d.redrawID(holder)
			if err == nil {
				return
			}
			d.log.Warn("another agent has this agent's node ID, and this agent could not draw a new one; retrying",
				zap.String("member", holder.Name), zap.Error(err))
			sleep.For(ctx, redrawRetry)
		}
	})
}

// idHolder is an agent.Deps.IDHolder.
func (d *Daemon) idHolder(ctx context.Context, suspect netip.Addr) string {
	ctx, cancel := context.WithTimeout(ctx, holderWait)
	defer cancel()
	if holder, found := d.pools.LAN().FindIDHolder(ctx, suspect); found {
		return holder.Name
	}
	return ""
}

// redrawID saves a new node ID, and stops the agent with a Move.
func (d *Daemon) redrawID(holder gossip.Member) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next, err := d.settingsAfterMove(d.settings.Addresses)
	if err != nil {
		return err
	}
	id, err := nodeid.Redraw(d.settings.Paths.DataDir)
	if err != nil {
		return err
	}
	d.log.Info("another agent has this agent's node ID, as after a start from a disk image; the agent restarts within this process with a new ID",
		zap.String("member", holder.Name), zap.Stringer("address", holder.AddrPort()), zap.String("was", d.nodeID), zap.String("is", id))
	d.skipDrains()
	d.finishWithMove(next)
	return nil
}
