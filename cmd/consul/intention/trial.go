package intention

import (
	"errors"
	"net/http"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
)

const trialPath = "/v1/internal/intentions/trial/"

func trialCommand(a *command.App) *command.Command {
	c := a.New("consul intention trial [options] [DST]", "Lets denied connections to a service through for a time",
		`Puts the intentions of DST on trial. Connections that they or the default policy deny
are logged, counted and let through until the trial ends. Certificates are still checked.
The token needs intentions:write for DST. Without arguments the command lists the trials.

    $ consul intention trial -for 2h db
    $ consul intention trial
    $ consul intention trial -end db`).WithClient(true).WithResult()
	length := c.LongDuration("for", 0, "Start a trial that ends after this time, at most 7d. It replaces a running one.")
	end := c.Flags.Bool("end", false, "End the trial now.")
	c.Exclusive("for", "end", "format")
	gate := dryrun.NeverAsking(c)
	c.Requires("dry-run", "for", "end")
	c.Do = func(args []string) error {
		changes := *end || *length != 0
		if (changes && len(args) != 1) || (!changes && len(args) != 0) {
			return c.UsageError("Error: give -for or -end and then one destination, or nothing to list the trials")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if !changes {
			return listTrials(c, client)
		}
		switch {
		case gate.Dry && *end:
			c.Say("The intentions of %s would be enforced.", args[0])
			return gate.End()
		case gate.Dry:
			c.Say("Denied connections to %s would be let through for %s.", args[0], *length)
			return gate.End()
		}
		var trial intention.Trial
		if *end {
			_, err = client.Raw().Delete(trialPath+args[0], c.Query())
		} else {
			_, err = client.Raw().Write(trialPath+args[0], map[string]string{"For": length.String()}, &trial, c.Write())
		}
		switch status, _ := errors.AsType[api.StatusError](err); {
		case status.Code == http.StatusNotFound:
			return command.Failure("Error changing the trial of %s: %s", args[0], command.ErrNoRoute)
		case err != nil:
			return command.Failure("Error changing the trial of %s: %s", args[0], err)
		case *end:
			c.Say("The intentions of %s are enforced.", args[0])
		default:
			c.Say("Denied connections to %s are let through until %s.", args[0], trial)
			if found, meta, err := client.Catalog().Connect(args[0], "", c.Query()); err == nil && len(found) == 0 && !meta.ResultsFilteredByACLs {
				c.Fail("Warning: %s has no instance in this datacenter's mesh. If a splitter or a redirect leads to other services, "+
					"their intentions decide: put those on trial.", args[0])
			}
		}
		return nil
	}
	return c
}

func listTrials(c *command.Command, client *api.Client) error {
	var entries []*configentry.Entry
	if _, err := client.Raw().Query("/v1/config/"+configentry.KindServiceIntentions, &entries, c.Query()); err != nil {
		return command.Failure("Error listing the trials: %s", err)
	}
	rows, now := [][]string{{"Destination", "Until", "Left"}}, time.Now()
	running := map[string]intention.Trial{}
	for _, e := range entries {
		if t := intention.TrialOf(e); t.Running(now) {
			running[e.Name] = t
			rows = append(rows, []string{e.Name, t.String(), t.Until.Sub(now).Round(time.Second).String()})
		}
	}
	c.Result(running)
	if len(rows) == 1 {
		c.Say("No service whose intentions the token may read is on trial.")
		return nil
	}
	c.Table(rows)
	return nil
}
