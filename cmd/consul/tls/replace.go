package tls

import (
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func tlsCAReplaceCommand(a *command.App) *command.Command {
	c := a.New("consul tls ca replace [options]", "Replaces the root of the enrolled machines",
		`Creates a new root, which the former one signs. All enrolled machines renew their
certificates, and the gossip keys are replaced. Machines that are off catch up when they
return. If a server outside a branch was ever revoked, the machines also get new tokens.
It needs a global token with acl:write and operator:write. See docs/guides/revoke.md.`).WithClient(false)
	tokens := c.Flags.Bool("tokens", false, "Give the machines new tokens in any case, for example because a snapshot was stolen.")
	return c.DoWithClient(func(client *api.Client) error {
		var out struct {
			Root     string
			Retires  time.Time
			Tokens   bool
			Warnings []string
		}
		if _, err := client.Raw().Write("/v1/enrolment/replace-root", struct{ Tokens bool }{*tokens}, &out, nil); err != nil {
			return command.Failure("Error replacing the root: %s", err)
		}
		c.Say("The new root is %s. The former one is trusted until %s.", out.Root, out.Retires.UTC().Format(time.RFC3339))
		if out.Tokens {
			c.Say(`The machines get new tokens. "consul status" at a server of each datacenter lists those that keep an old one.`)
		}
		for _, warning := range out.Warnings {
			c.Say("Warning: %s.", warning)
		}
		c.Say(`Save a snapshot in each datacenter now, because "consul init -restore=FILE" needs one with the new root.`)
		return nil
	})
}
