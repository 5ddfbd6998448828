package intention

import (
	"net/http"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/intention"
)

// decide asks the agent for its decision on connections from names[0] to names[1].
func decide(c *command.Command, client *api.Client, names [2]string) (d intention.Decision, err error) {
	_, err = client.Raw().Query("/v1/internal/intentions/explain/"+names[0]+"/"+names[1], &d, c.Query())
	return d, err
}

func verdict(allowed bool) string {
	if allowed {
		return "Allowed"
	}
	return "Denied"
}

func checkCommand(a *command.App) *command.Command {
	c := a.New("consul intention check [options] SRC DST", "Tests whether a service may connect to another",
		`Prints Allowed or Denied. The exit code is 0 if connections from SRC to DST are allowed,
1 if they are denied, and 2 after an error. "consul explain SRC DST" gives the reason.
If DST is on trial, a second line says so. The first line and the exit code tell what
applies after the trial.`).WithClient(true).WithResult()
	c.Do = func(args []string) error {
		names, err := serviceNames(args)
		if err != nil {
			return command.WithCode(2, command.Failure("Error: %s", err))
		}
		client, err := c.Open()
		if err != nil {
			return command.WithCode(2, err)
		}
		// Use IntentionCheck only as a fallback for Consul agents, because that endpoint ignores default_intention_policy.
		d, err := decide(c, client, names)
		if command.HTTPStatus(err) == http.StatusNotFound {
			d.Allowed, _, err = client.Connect().IntentionCheck(&api.IntentionCheck{Source: names[0], Destination: names[1]}, c.Query())
		}
		if err != nil {
			return command.WithCode(2, command.Failure("Error checking whether intentions allow the connection: %s", err))
		}
		c.Result(d)
		c.Say("%s", verdict(d.Allowed))
		if d.TrialUntil != nil {
			c.Say("On trial: denied connections to %s are let through until %s.", names[1], intention.Trial{Until: *d.TrialUntil})
		}
		if !d.Allowed {
			return command.Exit(1)
		}
		return nil
	}
	return c
}
