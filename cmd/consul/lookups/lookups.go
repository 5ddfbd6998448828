// Package lookups implements "consul lookups", and -lookups for dry runs.
package lookups

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"github.com/hashicorp/consul/api"
)

// Commands returns the commands of this package.
func Commands() command.Set { return command.Set{"lookups": lookupsCommand} }

func lookupsCommand(a *command.App) *command.Command {
	c := a.New("consul lookups [options] [NAME]", "Shows who asks for a name",
		`Asks all agents of all datacenters who has looked up NAME, or a name that leads to it.
NAME is a service, a record, a zone, or a DNS name such as db.query or w1.node.fra.
With -unasked, it lists the names for which no lookup was seen. It needs operator:write.

    $ consul lookups db
    $ consul lookups -unasked -zone=corp.example -since=90d

Exit code 0: the record is complete; 1: an error; 4: lookups may be missing, as the lines
"unknown" explain. The code does not say whether a name is in use. See docs/guides/retire.md.`).WithClient(false)
	var r lookups.Request
	c.Flags.BoolVar(&r.Unasked, "unasked", false, "List the services, prepared queries and records for which no lookup was seen.")
	c.Flags.StringVar(&r.Zone, "zone", "", "With -unasked, list only the records of this DNS zone.")
	c.Flags.StringVar(&r.In, "datacenter", "", "Mean only the services, nodes and queries of this datacenter. All agents are still asked.")
	since := c.LongDuration("since", lookups.DefaultSince, "How far to look back, at most 100d.")
	c.Flags.Var((*command.List)(&r.Ignore), "ignore", "Accept missing lookups of the agents and datacenters that match this `pattern`. May be repeated.")
	asJSON := c.JSONFormat()
	c.Exclusive("zone", "datacenter")
	c.Narrowing("zone", "datacenter", "since")
	c.NonEmpty("zone", "datacenter")
	c.Requires("zone", "unasked")
	c.Do = func(args []string) error {
		if r.Names, r.Since = args, *since; len(args) > 1 || r.Unasked == (len(args) == 1) {
			return c.UsageError("Either one name or -unasked must be specified.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		report, err := ask(client.Raw(), r)
		switch {
		case err != nil:
			return command.Failure("Error asking for lookups: %s", err)
		case *asJSON:
			err = c.JSON(report, "    ")
		case r.Unasked:
			showUnasked(c, report)
		default:
			showUsers(c, report)
		}
		if err == nil && !report.Complete {
			return command.Exit(4)
		}
		return err
	}
	return c
}

func ask(client *api.Raw, r lookups.Request) (*lookups.Report, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	ctx := command.WithParameters(context.Background(), url.Values{
		"name": r.Names, "zone": {r.Zone}, "since": {r.Since.String()},
		"unasked": {strconv.FormatBool(r.Unasked)}, "brief": {strconv.FormatBool(r.Brief)}, inquiry.IgnoreParameter: r.Ignore,
	})
	report := new(lookups.Report)
	_, err := client.Query(lookups.Path, report, (&api.QueryOptions{Datacenter: r.In}).WithContext(ctx))
	switch {
	case command.HTTPStatus(err) == http.StatusNotFound:
		err = command.ErrNoRoute
	case err == nil && len(report.Names) < len(r.Names):
		err = errors.New("the reply lacks a name: check that -http-addr leads to an agent")
	}
	return report, err
}

func showUsers(c *command.Command, r *lookups.Report) {
	c.Say("%s", r.Headline())
	rows := [][]string{{"Agent", "Datacenter", "From", "By", "Name asked", "Last", "Services there"}}
	for _, u := range r.Users {
		rows = append(rows, []string{u.Node, u.Datacenter, u.From(), u.By, u.Name, r.Ago(u.Last), list(u.Services)})
	}
	if len(r.Users) > 0 {
		c.Table(rows)
	}
	if references := r.Names[0].ReferredToBy; len(references) > 0 {
		c.Say("Referred to by: %s", list(references))
	}
	showLimits(c, r)
}

func showUnasked(c *command.Command, r *lookups.Report) {
	c.Say("%s", r.UnaskedHeadline())
	rows := [][]string{{"Name", "Last lookup", "Referred to by"}}
	for _, u := range r.Names {
		rows = append(rows, []string{u.Name, r.Ago(u.Last), list(u.ReferredToBy)})
	}
	if len(r.Names) > 0 {
		c.Table(rows)
	}
	if more := r.Unasked - len(r.Names); more > 0 {
		c.Say("Not shown: %d, because the list is limited.", more)
	}
	showLimits(c, r)
}

// showLimits prints what the report does not know.
func showLimits(c *command.Command, r *lookups.Report) {
	if note := r.ListedNote(); note != "" {
		c.Say("%s", note)
	}
	for _, g := range r.Unknown {
		c.Say("  unknown   %s  %s", g.Subject(), g.Text)
	}
	for _, g := range r.Ignored {
		c.Say("  ignored   %s  %s", g.Subject(), g.Text)
	}
	for _, note := range r.Notes {
		c.Say("Note: %s.", note)
	}
	c.Say("%s", lookups.Limits)
}

func list(texts []string) string { return cmp.Or(strings.Join(texts, ", "), "-") }
