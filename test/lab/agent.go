package lab

import (
	"context"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/model/trust"
)

// Agent is an open agent in this process.
type Agent struct {
	*daemon.Daemon
	daemon.Parts
	// Settings are those with which the agent has started.
	Settings *configs.Settings
}

// Open starts an agent. On a reload over HTTP, the agent gets its new settings from load.
func Open(ctx context.Context, settings *configs.Settings, opts daemon.Options, load func() (*configs.Settings, error)) (*Agent, error) {
	var d *daemon.Daemon
	opts.Reload = func(context.Context) error {
		next, err := load()
		if err != nil {
			return err
		}
		return d.Reload(next)
	}
	d, err := daemon.New(settings, opts)
	if err != nil {
		return nil, err
	}
	if err := d.Open(ctx); err != nil {
		return nil, err
	}
	return &Agent{d, d.Parts(), settings}, nil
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
