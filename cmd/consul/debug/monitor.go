package debug

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func monitorCommand(a *command.App) *command.Command {
	c := a.New("consul monitor [options]", "Follows the agent's log",
		`Prints the agent's new log lines until it is interrupted or the agent exits. The
level may be more verbose than the agent's own.`).WithClient(false)
	level := c.Flags.String("log-level", "INFO", "Lowest level to print: trace, debug, info, warn or error.")
	json := c.Flags.Bool("log-json", false, "Print lines as JSON objects.")
	return c.DoWithClient(func(client *api.Client) error {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		lines, err := streamLog(ctx, client, *level, *json)
		if err != nil {
			return command.Failure("Error starting monitor: %s", err)
		}
		for {
			select {
			case <-ctx.Done():
				return nil
			case line, ok := <-lines:
				if ctx.Err() != nil {
					return nil
				}
				if !ok || line == "" {
					return command.Failure("Remote side ended the monitor! The agent has probably stopped: check that it runs, " +
						"and repeat the command.")
				}
				c.Say("%s", line)
			}
		}
	})
}

// streamLog streams the agent's log lines until ctx is done. An empty line means that the
// agent has closed the stream.
func streamLog(ctx context.Context, client *api.Client, level string, json bool) (<-chan string, error) {
	q := (&api.QueryOptions{}).WithContext(ctx)
	if json {
		return client.Agent().MonitorJSON(level, ctx.Done(), q)
	}
	return client.Agent().Monitor(level, ctx.Done(), q)
}
