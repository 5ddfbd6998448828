package setup

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
)

const (
	// peersTimeout is how long the peers get to reach a new server. It outlasts the time after which a failure is reported.
	peersTimeout = 25 * time.Second
	// replicationTimeout is how long a new server's first copies are awaited.
	replicationTimeout = 10 * time.Second
)

// ownAgent asks the agent that the command has started.
type ownAgent struct {
	client *api.Client // nil if the agent has no plain HTTP port
	token  string
	server bool
}

func newOwnAgent(id *trust.Identity, settings *configs.Settings) ownAgent {
	a := ownAgent{token: id.Secrets().ReadOnly, server: id.Self.Server}
	if addr := httpAddress(settings); addr != "" {
		transport := command.OwnAgentTransport("the machine's token", settings.Paths.DataDir)
		transport.DisableKeepAlives = true
		config := &api.Config{Address: addr, Scheme: "http", Transport: transport}
		a.client, _ = api.NewClient(config) // without a client, nothing is awaited
	}
	return a
}

func (a ownAgent) options(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{Token: a.token}).WithContext(ctx)
}

// setupFault is the error for an agent that has found why it cannot join.
type setupFault struct{ condition.Condition }

func (f setupFault) Error() string {
	return "the agent is enrolled and runs, but " + f.Text + "\n  -> " + f.Next() + "\nThen repeat this command."
}

// look returns the agent's own first fault, and whether there is nothing more to wait for.
func (a ownAgent) look(ctx context.Context) (settled bool, _ error) {
	if a.client == nil {
		return true, nil
	}
	all, _ := command.ReadSetup(a.client, a.options(ctx))
	var own condition.Setup
	for _, f := range all.Findings {
		if len(f.Servers) == 0 {
			own.Findings = append(own.Findings, f)
		}
	}
	if faults := own.Conditions().Causes().Faults(); len(faults) > 0 {
		return true, setupFault{faults[0]}
	}
	return all.Confirmed, nil
}

// fault returns a setupFault, or nil.
func (a ownAgent) fault(ctx context.Context) error {
	_, err := a.look(ctx)
	return err
}

// awaitPeers waits until the peers of a new server have reached it, and returns a setupFault if they cannot. Silent peers are no
// error, because the fault may lie with another site.
func (a ownAgent) awaitPeers(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	for settled := !a.server; !settled && sleep.For(ctx, pollInterval); {
		settled, err = a.look(ctx)
	}
	return err
}

// awaitReplication waits a few seconds for a new server's tokens and a new site's policies to be replicated.
// Root's token has no rights until then. It reports no error, because a persistent fault may lie with another site.
func (a ownAgent) awaitReplication(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, replicationTimeout)
	defer cancel()
	for settled := a.client == nil || !a.server; !settled && sleep.For(ctx, pollInterval); {
		var status condition.Overview
		_, err := a.client.Raw().Query("/v1/operator/federation/status", &status, a.options(ctx))
		settled = err == nil && len(status.Conditions().Faults()) == 0
	}
}
