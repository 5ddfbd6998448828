package resolver

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/platform"
)

func Commands() command.Set {
	return command.Set{
		"resolver": func(a *command.App) *command.Command {
			return a.Parent("consul resolver <subcommand>", "Makes this machine's programs resolve the agent's names",
				`Connects the machine's resolver to the package's agent, or disconnects it. Changes
need root. See docs/guides/forwarding.md.`)
		},
		"resolver status": func(a *command.App) *command.Command { return statusCommand(a, ThisMachine(a)) },
		"resolver on": newCommand("on", "Makes this machine resolve the agent's names and DNS zones", (*Machine).On,
			`With systemd-resolved, it adds the link consul-dns and starts the unit consul-resolver. With
a plain /etc/resolv.conf, it adds the agent as the first name server, and restarts the agent.
It prints each change. It then looks up a private and an outside name, and undoes the
changes if a lookup fails. Repeat it after the machine has got other name servers.`),
		"resolver off": newCommand("off", `Undoes "consul resolver on"`, (*Machine).Off,
			`Removes all that "consul resolver on" has added. It also works while the agent is stopped.
Removing the package runs this command.`),
		"resolver convert": newCommand("convert", "Converts the resolver settings of an earlier release", (*Machine).Convert,
			`An upgrade runs this command before it restarts the agent. It leaves files alone that were
written or changed by hand. See docs/releases/0.5.0.md.`),
		"resolver follow": newCommand("follow", "Keeps systemd-resolved's routes up to date", (*Machine).follow,
			`The unit consul-resolver runs this command. It creates the link consul-dns, and gives it the
agent's domains and zones as routing domains. When the agent starts, it makes systemd-resolved
forget the agent's failures. The link stays when the command ends, so that private names never
go to another name server.`),
	}
}

func newCommand(name, synopsis string, do func(*Machine, context.Context) error, about string) func(*command.App) *command.Command {
	return func(a *command.App) *command.Command {
		c := a.New("consul resolver "+name, synopsis, about)
		c.Do = func(args []string) error {
			if err := command.NoArguments(args); err != nil {
				return err
			}
			if err := platform.NeedsLinux("changing the machine's resolver"); err != nil {
				return command.Failure("Error: %s", err)
			}
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			err := errors.New("only root can change the machine's resolver: use sudo")
			if os.Geteuid() == 0 {
				err = do(ThisMachine(a), ctx)
			}
			switch {
			case errors.Is(err, errNotAsked):
				return command.WithCode(command.MistakeCode(), command.Failure("Error: %s", err))
			case err != nil:
				return command.Failure("Error: %s", err)
			}
			return nil
		}
		return c
	}
}
