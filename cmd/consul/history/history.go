package history

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/history"
)

func historyCommand(a *command.App) *command.Command {
	c := a.New("consul history [options] [ID]", "Lists what has changed or failed, when and by whom",
		`Lists the changes of config entries, DNS zones and records, prepared queries, drains and
ACLs, the newest first. With an ID, it compares the versions before and after that change.
-health adds checks, instances, nodes, names, leaders and datacenters, and -at shows what was
failing at a time. Times are those of this machine's zone. A token sees the changes of what it
may read, and needs acl:read to see who made them.

    $ consul history -health -since=1h
    $ consul history -at=14:02
    $ consul history 8812
    $ consul undo 8812`).WithClient(true)
	var since, until, at moment
	c.Flags.Var(&since, "since", "List only the changes within this time, such as 1h or 7d, or from a time such as 14:00. Default: all that are kept.")
	c.Flags.Var(&until, "until", "List only the changes up to this time, such as 14:30, or 1h for an hour ago.")
	c.Flags.Var(&at, "at", `Show what was failing at this time, such as 14:02 or "yesterday 14:02", and all changes within ten minutes of it.`)
	health := c.Flags.Bool("health", false, "Also list the changes of health.")
	kind := c.Flags.String("kind", "", "List only one kind: config, zone (DNS), record, query, drain, policy, role, token, tsig-key, "+
		"check, instance, node, name, leader or datacenter.")
	name := c.Flags.String("name", "", "List only the objects and records whose name contains this text.")
	limit := c.Flags.Int("limit", 50, "List at most this many changes.")
	asJSON := c.JSONFormat()
	c.Do = func(args []string) error {
		q := url.Values{"kind": {*kind}, "name": {*name}, "limit": {strconv.Itoa(*limit)}}
		if !since.IsZero() {
			q.Set("since", cmp.Or(since.ago, time.Since(since.Time).Round(time.Millisecond)).String())
		}
		if *health || history.Kind(*kind).IsHealth() {
			q.Set("health", "true")
		}
		for parameter, m := range map[string]moment{"until": until, "at": at} {
			if !m.IsZero() {
				q.Set(parameter, m.Format(time.RFC3339Nano))
			}
		}
		switch {
		case len(args) > 1:
			return c.UsageError("At most one ID can be specified.")
		case len(args) == 1 && (since.ago != 0 || *kind+*name != ""):
			return c.UsageError("-since, -kind and -name cannot be combined with an ID.")
		case len(args) == 1 && isTimeline(q):
			return c.UsageError(`-health, -at and -until cannot be combined with an ID. Quote a time that has a space: -at="yesterday 14:02"`)
		case len(args) == 1:
			return compare(c, args[0], *asJSON)
		case !at.IsZero() && !(since.IsZero() && until.IsZero()):
			return c.UsageError("-at cannot be combined with -since or -until.")
		case since.After(time.Now()):
			return c.UsageError("-since is in the future.")
		case !at.IsZero():
			return showScene(c, q, at.Time, *asJSON)
		}
		return list(c, q, cmp.Or(until.Time, time.Now()), *asJSON)
	}
	return c
}

// isTimeline reports whether a request has parameters that release 0.8.0 ignores.
func isTimeline(q url.Values) bool { return q.Has("health") || q.Has("until") || q.Has("at") }

// read decodes the reply of GET /v1/history into v. The times in warnings get the offset that the local zone has at the time around.
func read[T any](c *command.Command, q url.Values, around time.Time, v *T) error {
	client, err := c.Open()
	if err != nil {
		return err
	}
	if _, offset := around.Local().Zone(); isTimeline(q) {
		q.Set("utc-offset", strconv.Itoa(offset))
	}
	var header http.Header
	var body json.RawMessage
	opts := c.Query().WithContext(command.WithHeader(command.WithParameters(context.Background(), q), &header))
	switch _, err := client.Raw().Query("/v1/history", &body, opts); {
	case command.HTTPStatus(err) == http.StatusNotFound:
		return command.Failure("Error reading the history: %s", command.ErrNoRoute)
	case err != nil:
		return command.AdviseNoLeader(command.Failure("Error reading the history: %s", err))
	case isTimeline(q) && header.Get(history.TimelineHeader) == "":
		return command.Failure("Error reading the history: the agent does not know -health, -at and -until: upgrade it, or ask another agent")
	}
	if err := json.Unmarshal(body, v); err != nil {
		return command.Failure("Error reading the history: %s", err)
	}
	return nil
}

func list(c *command.Command, q url.Values, around time.Time, asJSON bool) error {
	var all []history.Entry
	if err := read(c, q, around, &all); err != nil {
		return err
	}
	if asJSON {
		return c.JSON(all, "  ")
	}
	showChanges(c, all)
	return nil
}

func showChanges(c *command.Command, all []history.Entry) {
	if len(all) == 0 {
		c.Say("No change was found that the token may read.")
		return
	}
	rows := [][]string{{"ID", "When", "Who", "What"}}
	for _, e := range all {
		id := e.ID.String()
		if e.Kind.IsHealth() {
			id = "-"
		}
		rows = append(rows, []string{id, about(e.Time, e.Inexact), cmp.Or(e.Author.String(), "-"), e.What()})
	}
	c.Table(rows)
}

func showScene(c *command.Command, q url.Values, at time.Time, asJSON bool) error {
	var scene history.Scene
	if err := read(c, q, at, &scene); err != nil {
		return err
	}
	if asJSON {
		return c.JSON(scene, "  ")
	}
	if len(scene.Failing) == 0 {
		c.Say("The record has no failure in %s at %s that the token may read.", scene.Datacenter, when(at))
	} else {
		c.Say("Failing in %s at %s", scene.Datacenter, when(at))
		rows := [][]string{{"From", "Until", "What"}}
		for _, f := range scene.Failing {
			from, until := "unknown", "-"
			if !f.From.IsZero() {
				from = about(f.From, f.InexactFrom)
			}
			if !f.Until.IsZero() {
				until = about(f.Until, f.InexactUntil)
			}
			rows = append(rows, []string{from, until, f.What()})
		}
		c.Table(rows)
	}
	c.Say("")
	showChanges(c, scene.Changes)
	return nil
}

// about is like when, and marks a time that lies somewhere in a gap of the record.
func about(t time.Time, inexact bool) string {
	if inexact {
		return "about " + when(t)
	}
	return when(t)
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
