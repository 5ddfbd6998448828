package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/catalog"
	"consul.internal/model/preview"
)

// listWait is the timeout for reading a datacenter's drains.
const listWait = 4 * time.Second

// locatedDrain is a drain with the datacenter that stores it.
type locatedDrain struct {
	Datacenter string
	*catalog.Drain
}

// readAll returns the drains of all datacenters, or only of -datacenter if the flag is set. It prints an error for each datacenter
// that does not answer, and counts those datacenters in failed.
func readAll(c *command.Command, client *api.Client) (all []locatedDrain, failed int, err error) {
	names := []string{catalog.Fold(c.Query().Datacenter)}
	if names[0] == "" {
		if names, err = client.Catalog().Datacenters(); err != nil {
			return nil, 0, err
		}
		slices.Sort(names)
	}
	ctx, cancel := context.WithTimeout(context.Background(), listWait)
	defer cancel()
	lists, errs := make([][]*catalog.Drain, len(names)), make([]error, len(names))
	var wg sync.WaitGroup
	for i, dc := range names {
		q := c.Query().WithContext(ctx)
		q.Datacenter = dc
		wg.Go(func() { _, errs[i] = client.Raw().Query("/v1/drains", &lists[i], q) })
	}
	wg.Wait()
	all = []locatedDrain{}
	for i, dc := range names {
		for _, d := range lists[i] {
			all = append(all, locatedDrain{dc, d})
		}
		status, _ := errors.AsType[api.StatusError](errs[i])
		switch {
		case errs[i] == nil:
			continue
		case status.Code == http.StatusConflict: // a followed Consul cluster, which has no drains
			c.Fail("Datacenter %s is left out: %s", dc, status.Body)
			continue
		case len(names) == 1 && command.IsUnknownDatacenter(errs[i]):
			return all, 1, errs[i]
		case errors.Is(errs[i], context.DeadlineExceeded):
			c.Fail("Datacenter %s did not answer within %s. If it has no leader, -stale reads its drains.", dc, listWait)
		case status.Code >= http.StatusInternalServerError:
			c.Fail("Datacenter %s did not answer, so its drains are unknown. \"consul members -wan\" shows its servers.", dc)
		default:
			c.Fail("Error reading the drains of datacenter %s: %s", dc, explained(errs[i]))
		}
		failed++
	}
	if failed == len(names) {
		err = fmt.Errorf("no datacenter has answered: %w", errs[0])
	}
	return all, failed, err
}

func listCommand(a *command.App) *command.Command {
	c := a.New("consul drain list [options]", "Lists the active drains",
		`Lists the active drains of all datacenters, or of the one that -datacenter names.
It needs operator:read.
Exit code 0: the list is complete; 1: an error; 2: a datacenter did not answer.`).WithClient(true)
	c.Flags.Lookup("datacenter").Usage = "Datacenter to query. Default: all."
	asJSON := c.JSONFormat()
	return c.DoWithClient(func(client *api.Client) error {
		all, failed, err := readAll(c, client)
		if err != nil {
			return command.Failure("Error listing the drains: %s", err)
		}
		exit := command.Exit(2 * min(failed, 1))
		switch {
		case *asJSON:
			return cmp.Or(c.JSON(all, "    "), exit)
		case len(all) == 0 && failed > 0:
			c.Say("No active drain was found in the datacenters that answer.")
			return exit
		case len(all) == 0:
			c.Say("No active drain was found.")
			return exit
		}
		rows := [][]string{{"ID", "Datacenter", "Drains", "Ends", "Left", "Reason"}}
		for _, d := range all {
			left := max(time.Until(d.Until), 0).Round(time.Second)
			rows = append(rows,
				[]string{d.ID, d.Datacenter, d.Selection(), d.Until.UTC().Format(time.RFC3339), left.String(), cmp.Or(d.Reason, "-")})
		}
		c.Table(rows)
		return exit
	})
}

func cancelCommand(a *command.App) *command.Command {
	c := a.New("consul drain cancel [options] ID", "Ends a drain early",
		`Ends a drain, so that its instances return to the answers. The beginning of the ID is
enough if it is unique. It needs operator:write.`).WithClient(true)
	c.Flags.Lookup("datacenter").Usage = "Datacenter of the drain. Default: all are searched."
	gate := dryrun.ForNames(c)
	c.Narrowing("datacenter")
	c.Do = func(args []string) error {
		if len(args) != 1 || args[0] == "" {
			return c.UsageError("The ID of one drain must be specified.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		err = cancel(c, gate, client, args[0])
		if err == nil || errors.Is(err, command.Exit(1)) {
			return err
		}
		return command.Failure("Error cancelling drain %s: %s", args[0], err)
	}
	return c
}

// find returns the only active drain whose ID begins with prefix.
func find(c *command.Command, client *api.Client, prefix string) (d locatedDrain, err error) {
	all, failed, err := readAll(c, client)
	if err != nil {
		return d, err
	}
	all = slices.DeleteFunc(all, func(d locatedDrain) bool { return !strings.HasPrefix(d.ID, strings.ToLower(prefix)) })
	switch {
	case len(all) == 0 && failed > 0:
		return d, errors.New("no active drain with this ID was found in the datacenters that answered; try again when the others answer")
	case len(all) == 0:
		return d, errors.New("no active drain with this ID was found; see \"consul drain list\"")
	case len(all) > 1:
		return d, errors.New("several drains match this ID prefix; use a longer prefix, or specify -datacenter")
	}
	return all[0], nil
}

func cancel(c *command.Command, gate *dryrun.Gate, client *api.Client, prefix string) error {
	d, err := find(c, client, prefix)
	if err != nil {
		return err
	}
	risks, err := gate.Preview(client.Raw(), &api.WriteOptions{Datacenter: d.Datacenter}, preview.Change{EndDrain: d.ID})
	if err != nil {
		return err
	}
	if proceed, err := gate.Pass(risks); !proceed {
		return err
	}
	if _, err := client.Raw().Delete("/v1/drain/"+url.PathEscape(d.ID), &api.QueryOptions{Datacenter: d.Datacenter}); err != nil {
		return err
	}
	c.Say("Drain %s of %s (%s) is cancelled.", d.ID, d.Selection(), d.Datacenter)
	return nil
}
