package lab

import (
	"context"
	"sync"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/cpu"
	"consul.internal/internal/warning"
	"consul.internal/model/trust"
)

// Agent is an open agent in this process.
type Agent struct {
	*daemon.Daemon
	daemon.Parts
	// Settings are those with which the agent has started.
	Settings *configs.Settings
	// CPU has one turn on every machine, so that a turn that is never returned stops the test.
	CPU *cpu.Limiter
}

// Open starts an agent. On a reload over HTTP, the agent gets its new settings from load.
func Open(ctx context.Context, settings *configs.Settings, opts daemon.Options, load func() (*configs.Settings, error)) (*Agent, error) {
	var d *daemon.Daemon
	opts.CPU = cpu.New(func() int { return 1 })
	opts.Reload = func(context.Context) (warning.List, error) {
		next, err := load()
		if err != nil {
			return nil, err
		}
		return nil, d.Reload(next)
	}
	d, err := daemon.New(settings, opts)
	if err != nil {
		return nil, err
	}
	if err := d.Open(ctx); err != nil {
		return nil, err
	}
	return &Agent{d, d.Parts(), settings, opts.CPU}, nil
}

// HoldTurn takes the turn for users' reads, like a list that never ends. Computing takes no fake time, so only this makes requests
// wait. The returned function ends the turn.
func (a *Agent) HoldTurn(ctx context.Context) (release func()) {
	ctx, cancel := context.WithCancel(ctx)
	held := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = cpu.Run(a.CPU.Admit(ctx, cpu.Read), cpu.Long, func() { // fails only if ctx ends
			close(held)
			<-ctx.Done()
		})
	})
	select {
	case <-held:
	case <-ctx.Done():
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func (a *Agent) Datacenter() string { return a.Settings.Node.Datacenter }

// Identity returns nil unless the agent is enrolled.
func (a *Agent) Identity() *trust.Identity {
	if a.Keeper == nil {
		return nil
	}
	return a.Keeper.State().Identity
}

// Datacenters lists the datacenters as the DNS server gets them.
func (a *Agent) Datacenters() []string {
	return a.Pools.CurrentRoster(a.HasLeader)(context.Background()).Known
}
