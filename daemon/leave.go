package daemon

import (
	"context"
	"time"

	"consul.internal/catalog"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// leaveTimeout limits the announcement: a hand-over of leadership, two calls, and the
// pool's own time, each with time for one election.
const leaveTimeout = 15 * time.Second

// Leave takes the agent out of the cluster, keeps answering for
// performance.leave_drain_time, and makes the process end.
func (d *Daemon) Leave(ctx context.Context) error {
	wait := leaveGrace
	if alone := d.depart(ctx); !alone { // others may still send requests here
		wait = max(wait, d.settings.Leaving.DrainTime)
	}
	d.linger(ctx, wait)
	d.finish(nil)
	return ctx.Err()
}

// leaveFor is Leave for a client of the HTTP API. It returns when the agent is about to
// close, so that an agent started next finds its ports free. The reply has leaveGrace
// to arrive.
func (d *Daemon) leaveFor(client context.Context) error {
	ctx := context.WithoutCancel(client) // the agent leaves even if the client does not wait
	if alone := d.depart(ctx); !alone {
		d.linger(ctx, d.settings.Leaving.DrainTime-leaveGrace)
	}
	d.drainProxy(ctx)
	d.wg.Go(func() {
		d.linger(ctx, leaveGrace)
		d.finish(nil)
	})
	return client.Err()
}

// depart announces the leave in an order that keeps others from sending requests here:
// a leader hands over, the servers remove the node from the catalog, then the node
// leaves the pool. The others detect what fails here.
func (d *Daemon) depart(ctx context.Context) (alone bool) {
	alone = d.pools.Alone() // no other agent needs to know
	d.leaving.Do(func() {
		defer close(d.left)
		defer d.wg.Go(func() { d.drainProxy(context.Background()) }) // after the services have left the catalog
		d.log.Info("leaving the cluster: finishing the requests in progress, then closing")
		if alone {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		note := func(what string, err error) {
			if err != nil {
				d.log.Warn("could not leave the cluster completely: "+what, zap.Error(err))
			}
		}
		if d.store != nil {
			note("this server stays in the raft configuration until the others remove it", d.store.Members().Leave(ctx, func(ctx context.Context) error {
				_, err := rpc.Call(ctx, d.router, rpc.RaftLeave, &rpc.RaftPeerRequest{ID: d.nodeID})
				return err
			}))
		}
		d.local.StopSync()
		_, err := rpc.Call(ctx, d.caller, rpc.CatalogDeregister, &rpc.DeregisterRequest{
			Target: rpc.Target{Token: d.tokens.Agent()}, Deregistration: catalog.Deregistration{Node: d.settings.Node.Name},
		})
		note("this node stays in the catalog until the leader removes it", err)
		if w := d.pools.WAN(); w != nil {
			note("the other datacenters may report this server as failed", w.Leave(ctx))
		}
		if pool := d.pools.LAN(); pool != nil {
			note("the gossip pool may report this agent as failed", pool.Leave(ctx))
		}
	})
	<-d.left
	return alone
}

// linger keeps the listeners open for wait.
func (d *Daemon) linger(ctx context.Context, wait time.Duration) {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-d.done:
	}
}

// handOverTimeout limits the hand-over of leadership before a restart. An election would
// not take longer.
const handOverTimeout = 2 * time.Second

// AnnounceRestart tells the cluster that this agent closes and returns at once, so that
// its services stay in the answers and its sessions valid. A leader hands over.
func (d *Daemon) AnnounceRestart(ctx context.Context) {
	d.draining.Do(func() {}) // a drain would keep the sidecars away for longer
	if d.pools.Others() == 0 {
		return
	}
	if err := d.pools.LAN().AnnounceRestart(); err != nil {
		d.log.Warn("could not announce the restart; this agent's services may leave DNS until it is back", zap.Error(err))
	}
	if d.store != nil && d.store.IsLeader() && d.pools.MemberList().Servers() > 1 {
		ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
		defer cancel()
		if err := d.store.Members().TransferLeadership(ctx, ""); err != nil {
			d.log.Warn("could not hand over leadership before the restart; writes wait for an election", zap.Error(err))
		}
	}
}
