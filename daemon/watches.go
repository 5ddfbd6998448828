package daemon

import (
	"context"
	"sync"

	"consul.internal/agent/watches"
	"consul.internal/configs"
	"consul.internal/httpapi"
	"consul.internal/internal/client/remoteexec"
	"consul.internal/rpc"
)

// runningWatches holds the runner of the configured watches, and the in-process API client that the watches query.
type runningWatches struct {
	*watches.Runner
	client *httpapi.InProcess
}

// openWatches starts the configured watches and, if remote execution is enabled, waits for "consul exec" jobs.
func (d *Daemon) openWatches(ctx context.Context) error {
	d.mu.Lock() // the HTTP API is open, so a reload may be running
	defer d.mu.Unlock()
	s := d.settings
	client, err := httpapi.NewInProcess(s.HTTP, d.httpDeps(), d.tokens.Default)
	if err != nil {
		return err
	}
	if s.ACL.Enabled {
		ctx = rpc.WithOrigin(ctx, rpc.Origin{Node: s.Node.Name, Request: "watch"})
	}
	runner := watches.New(ctx, watches.Deps{Client: client.Client, Token: d.tokens.Default, Log: d.log.Named("watch")})
	d.onClose("watches", runner.Close)
	d.watches.Store(&runningWatches{runner, client})
	runner.TokenChanged() // the runner has missed any token change made before d.watches was set
	runner.Set(d.latest.Load().Definitions.Watches)
	if !s.RemoteExec {
		return nil
	}
	client, err = httpapi.NewInProcess(s.HTTP, d.httpDeps(), d.tokens.Agent) // jobs run with the agent's token
	if err != nil {
		return err
	}
	jobs := &remoteexec.Agent{Node: s.Node.Name, Client: client.Client, Log: d.log.Named("exec")}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { jobs.Run(ctx) })
	d.onClose("remote execution", func() error {
		cancel()
		wg.Wait()
		return nil
	})
	return nil
}

// reloadWatches applies the watches of a new configuration, if the watches are open.
func (d *Daemon) reloadWatches(next *configs.Settings) error {
	w := d.watches.Load()
	if w == nil {
		return nil
	}
	w.Set(next.Definitions.Watches)
	return w.client.Reload(next.HTTP)
}
