package machines

import (
	"regexp"

	"consul.internal/cmd/consul/command"
)

func confirmCommand(a *command.App) *command.Command {
	c := a.New("consul confirm [options] CODE", "Confirms what a server's status asks you to check",
		`Accepts the enrolments and revocations of a site that has missed a new root, or ends the
report of a disk that was put back. "consul status" shows the changes and their code. Run
the command on the server that shows them. It needs acl:write and operator:write.

Confirm only changes that you have made. A server that you confirm gets all secrets.`).WithClient(false)
	var body struct {
		Code    string
		Discard bool
	}
	c.Flags.BoolVar(&body.Discard, "discard", false, "Forget the changes instead. They return if a server still reports them.")
	c.Do = func(args []string) error {
		if len(args) != 1 || !regexp.MustCompile(`^[0-9a-f]{24}$`).MatchString(args[0]) {
			return c.UsageError(`One code must be specified; "consul status" shows it.`)
		}
		body.Code = args[0]
		client, err := c.Open()
		if err != nil {
			return err
		}
		if _, err := client.Raw().Write("/v1/agent/enrolment/confirm", body, nil, c.Write()); err != nil {
			return failure("confirming "+body.Code, err)
		}
		if body.Discard {
			c.Say("The changes are discarded.")
		} else {
			c.Say("Confirmed.")
		}
		return nil
	}
	return c
}
