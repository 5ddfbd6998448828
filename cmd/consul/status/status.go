// Package status implements "consul status".
package status

import (
	"cmp"
	"context"
	"net/http"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/sleep"
)

const (
	watchPause = 2 * time.Second
	// agentTimeout is longer than all steps of a report together.
	agentTimeout = 40 * time.Second
	// listTimeout bounds the request for the list of datacenters, which must not noticeably delay an outage report.
	listTimeout = time.Second
)

func Commands() command.Set { return command.Set{"status": statusCommand} }

func statusCommand(a *command.App) *command.Command {
	c := a.New("consul status [options] [NAME]", "Shows what is broken, and the next step",
		`Shows what is down or degraded in the datacenter, the worst first. Failing checks are
grouped by their cause, and each line has its next step. With NAME it shows one service,
or else the node of that name. NAME may be a DNS name, such as web.service.consul.
The command also works without servers. A cause hides its consequences. With -format=json
all findings appear, each with a code from docs/reference/problems.md.

    $ consul status
    $ consul status web

Exit code 0: healthy; 1: an error; 2: degraded; 3: down; 4: no failure was found, but
something could not be checked.`).WithClient(true)
	asJSON := c.JSONFormat()
	watching := c.Flags.Bool("watch", false, "Keep running, and print the status again whenever it changes.")
	c.Do = func(args []string) error {
		if len(args) > 1 {
			return c.UsageError("Name at most one service or node.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		ask := func(ctx context.Context) (*situation.Report, error) {
			return read(ctx, c, client, strings.Join(args, ""))
		}
		if *watching {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return watch(ctx, c, *asJSON, ask)
		}
		r, err := ask(context.Background())
		if err != nil {
			return err
		}
		return cmp.Or(show(c, r, *asJSON), command.Exit(exitCode(r.State)))
	}
	return c
}

func read(ctx context.Context, c *command.Command, client *api.Client, name string) (*situation.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	r, path := new(situation.Report), situation.ProbePath
	if name != "" {
		path = situation.NamePath + name
	}
	_, err := client.Raw().Query(path, r, c.Query().WithContext(ctx))
	switch {
	case command.HTTPStatus(err) == http.StatusNotFound:
		return nil, command.Failure("Error reading the status: %s", command.ErrNoRoute)
	case err != nil:
		return nil, command.Failure("Error reading the status: %s", err)
	}
	if name == "" {
		addResolver(r, checkResolver(ctx, c))
		addUnit(ctx, c, r)
	}
	if !r.Servers.Reached && (name != "" || c.Query().Datacenter != "") { // a DNS name may contain a datacenter too
		return r, checkDatacenter(ctx, client, r.Datacenter)
	}
	return r, nil
}

// checkDatacenter distinguishes a mistyped datacenter from one whose servers are down.
func checkDatacenter(ctx context.Context, client *api.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var known []string
	// The list stays empty if the agent's own servers are down.
	_, _ = client.Raw().Query("/v1/catalog/datacenters", &known, new(api.QueryOptions).WithContext(ctx))
	if text := command.UnknownDatacenter(name, known); text != "" {
		return command.Failure("%s", text)
	}
	return nil
}

func exitCode(s situation.State) int {
	switch s {
	case situation.Healthy:
		return 0
	case situation.Degraded:
		return 2
	case situation.Down:
		return 3
	}
	return 4
}

// watch prints each new status until ctx is done. It keeps running across an agent restart.
func watch(ctx context.Context, c *command.Command, asJSON bool, ask func(context.Context) (*situation.Report, error)) error {
	var last *situation.Report
	failed := false
	for pause := time.Duration(0); sleep.For(ctx, pause); pause = watchPause {
		r, err := ask(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && !failed:
			c.Report(err)
		case err == nil && !reflect.DeepEqual(r, last):
			if !asJSON {
				c.Say("--- %s", time.Now().Format(time.TimeOnly))
			}
			if err := show(c, r, asJSON); err != nil {
				return err
			}
		}
		last, failed = r, err != nil
	}
	return nil
}
