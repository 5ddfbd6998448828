package history

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/history"
)

func historyCommand(a *command.App) *command.Command {
	c := a.New("consul history [options] [ID]", "Lists what was changed, when and by whom",
		`Lists the changes of config entries, DNS zones and records, prepared queries, drains and
ACLs, the newest first. With an ID, it compares the versions before and after that change.
A token sees the changes of what it may read, and needs acl:read to see who made them.

    $ consul history -since=1h
    $ consul history 8812
    $ consul undo 8812`).WithClient(true)
	since := c.LongDuration("since", 0, "List only the changes within this time, such as 1h or 7d. Default: all that are kept.")
	kind := c.Flags.String("kind", "", "List only one kind: config, zone (DNS), record, query, drain, policy, role, token or tsig-key.")
	name := c.Flags.String("name", "", "List only the objects and records whose name contains this text.")
	limit := c.Flags.Int("limit", 50, "List at most this many changes.")
	asJSON := c.JSONFormat()
	c.Do = func(args []string) error {
		switch {
		case len(args) > 1:
			return c.UsageError("At most one ID can be specified.")
		case len(args) == 0:
			return list(c, url.Values{"since": {since.String()}, "kind": {*kind}, "name": {*name}, "limit": {strconv.Itoa(*limit)}}, *asJSON)
		case *since != 0 || *kind+*name != "":
			return c.UsageError("-since, -kind and -name cannot be combined with an ID.")
		}
		return compare(c, args[0], *asJSON)
	}
	return c
}

func list(c *command.Command, parameters url.Values, asJSON bool) error {
	client, err := c.Open()
	if err != nil {
		return err
	}
	var all []history.Entry
	opts := c.Query().WithContext(command.WithParameters(context.Background(), parameters))
	if _, err := client.Raw().Query("/v1/history", &all, opts); command.HTTPStatus(err) == http.StatusNotFound {
		return command.Failure("Error reading the history: %s", command.ErrNoRoute)
	} else if err != nil {
		return command.AdviseNoLeader(command.Failure("Error reading the history: %s", err))
	}
	if asJSON {
		return c.JSON(all, "  ")
	}
	if len(all) == 0 {
		c.Say("No change was found that the token may read.")
		return nil
	}
	rows := [][]string{{"ID", "When", "Who", "What"}}
	for _, e := range all {
		rows = append(rows, []string{e.ID.String(), when(e.Time), e.Author.String(), e.What()})
	}
	c.Table(rows)
	return nil
}

// when formats t as a local time. It omits the date if t is today.
func when(t time.Time) string {
	return strings.TrimPrefix(t.Local().Format(time.DateTime), time.Now().Format(time.DateOnly+" "))
}

func compare(c *command.Command, text string, asJSON bool) error {
	id, err := history.ParseID(text)
	if err != nil {
		return command.Failure("Error! %s", err)
	}
	client, err := c.Open()
	if err != nil {
		return err
	}
	var change history.Comparison
	if _, err := client.Raw().Query("/v1/history/"+id.String(), &change, c.Query()); err != nil {
		return command.Failure("Error reading change %s: %s", id, err)
	}
	if asJSON {
		return c.JSON(change, "  ")
	}
	heading := "It has removed (-) and added (+):"
	if !change.Versioned {
		heading = "The history keeps no version, because the object has a secret or the change was too large."
	}
	show(c.Say, &change, heading)
	return nil
}

func show(say func(string, ...any), c *history.Comparison, heading string) {
	say("Change %s at %s by %s: %s\n%s", c.ID, when(c.Time), c.Author, c.What(), heading)
	showDifferences(say, c.Differences, c.Omitted)
	for _, note := range c.Notes {
		say("%s", note)
	}
}

func showDifferences(say func(string, ...any), all []history.Difference, omitted int) {
	for _, d := range all {
		say("  %s", d.Field)
		for _, line := range d.Before {
			say("    - %s", line)
		}
		for _, line := range d.After {
			say("    + %s", line)
		}
	}
	if omitted > 0 {
		say("  Further record sets: %d", omitted)
	}
}
