package watch

import (
	"context"
	"errors"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl/watchrights"
	"consul.internal/cmd/consul/command"
	"consul.internal/internal/client/watch"
	"consul.internal/internal/logx"
)

func watchCommand(a *command.App) *command.Command {
	c := a.New("consul watch [options] [child...]", "Runs a program when data changes",
		`Watches keys, nodes, services, checks or events, and runs a program at each change.
The program gets the new data as JSON on its standard input, and the index in
CONSUL_INDEX. Without a program the command prints the current data and exits.

    $ consul watch -type=key -key=web/config ./reload.sh
    $ consul watch -type=service -service=web -passingonly
    $ consul watch -type=event -name=deploy ./deploy.sh`).WithClient(true)
	var q watch.Query
	c.Flags.StringVar(&q.Type, "type", "", "What to watch: "+strings.Join(watch.Types(), ", ")+".")
	c.Flags.StringVar(&q.Key, "key", "", "Key to watch. For type key.")
	c.Flags.StringVar(&q.Prefix, "prefix", "", "Prefix of the keys to watch. For type keyprefix.")
	c.Flags.StringVar(&q.Service, "service", "", "Service to watch. For type service, and for checks, where it is optional.")
	c.Flags.Var((*command.List)(&q.Tags), "tag", "Only instances with this tag. May be repeated. For type service.")
	c.Flags.BoolVar(&q.PassingOnly, "passingonly", false, "Only instances that pass all checks. For type service.")
	c.Flags.StringVar(&q.State, "state", "", "Only checks in this state: passing, warning, critical. For type checks.")
	c.Flags.StringVar(&q.Name, "name", "", "Only events with this name. For type event.")
	c.Flags.StringVar(&q.Filter, "filter", "", "Filter expression. For types services, nodes, service and checks.")
	shell := c.Flags.Bool("shell", true, "Run the program in a shell: $SHELL, or /bin/sh.")
	c.Verbatim = command.AllVerbatim
	c.Do = func(args []string) error {
		if q.Type == "" {
			return c.UsageError("Watch type must be specified")
		}
		if !slices.Contains(watch.Types(), q.Type) {
			return command.Failure("Unsupported watch type: %s; it must be one of %s", q.Type, strings.Join(watch.Types(), ", "))
		}
		if strings.HasPrefix(q.Type, "connect_") && len(args) == 0 {
			return command.Failure("Type %s needs a program to run: this command does not print certificates and keys", q.Type)
		}
		if err := q.Check(); err != nil {
			return err
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		q.Stale = c.Query().AllowStale
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		if len(args) == 0 {
			return showOnce(ctx, c, client, q)
		}
		logx.SurviveClosedOutput()
		return handle(ctx, c, client, q, watch.CommandLine(args, *shell))
	}
	return c
}

// errShown ends a watch after its first result.
var errShown = errors.New("shown")

func showOnce(ctx context.Context, c *command.Command, client *api.Client, q watch.Query) error {
	var printErr error
	err := watch.Run(ctx, client, q, watch.Calls{
		Changed: func(_ context.Context, _ uint64, value any) error {
			printErr = c.JSON(value, "    ")
			return errShown
		},
		Failed: func(err error, _ time.Duration) error { return err },
	})
	if err != nil && !errors.Is(err, errShown) {
		return command.Failure("Error querying Consul agent: %s", err)
	}
	return printErr
}

// handle runs the handler program on every change until ctx is done. It gives up if the program
// fails, or if the first request cannot reach the agent, which suggests a wrong address.
func handle(ctx context.Context, c *command.Command, client *api.Client, q watch.Query, args []string) error {
	program := &watch.Program{Args: args, Out: c.Out, Err: c.Err}
	began := false
	err := watch.Run(ctx, client, q, watch.Calls{
		CheckRights: watchrights.Check,
		Changed: func(ctx context.Context, index uint64, value any) error {
			began = true
			if watch.NoEvents(value) {
				return nil
			}
			if err := program.Run(ctx, index, value); err != nil && ctx.Err() == nil {
				return &handlerError{err}
			}
			return nil
		},
		Failed: func(err error, again time.Duration) error {
			if _, unreachable := errors.AsType[*url.Error](err); unreachable && !began {
				return err
			}
			began = true
			c.Fail("Watch failed, next attempt in %s: %s", again.Round(time.Millisecond), err)
			return nil
		},
	})
	switch _, handler := errors.AsType[*handlerError](err); {
	case handler:
		return command.Failure("Error executing handler: %s", err)
	case err != nil:
		return command.Failure("Error querying Consul agent: %s", err)
	}
	return nil
}

// handlerError distinguishes a failure of the handler program from an agent error.
type handlerError struct{ error }

func (e *handlerError) Unwrap() error { return e.error }
