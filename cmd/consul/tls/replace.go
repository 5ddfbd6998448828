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
return. It needs a global token with acl:write and operator:write. See docs/guides/enrolment.md.`).WithClient(false)
	return c.DoWithClient(func(client *api.Client) error {
		var out struct {
			Root    string
			Retires time.Time
		}
		if _, err := client.Raw().Write("/v1/enrolment/replace-root", nil, &out, nil); err != nil {
			return command.Failure("Error replacing the root: %s", err)
		}
		c.Say("The new root is %s. The former one is trusted until %s.", out.Root, out.Retires.UTC().Format(time.RFC3339))
		c.Say(`Save a snapshot in each datacenter now, because "consul init -restore" needs one with the new root.`)
		return nil
	})
}
