package dns

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/dnszone"
)

func flushCommand(a *command.App) *command.Command {
	c := a.New("consul dns flush [options] [NAME]", "Empties the cache of outside names",
		`Empties an agent's cache of the answers of recursors and forwarded zones. With NAME, it
removes only that name, all names below it, and the aliases that lead there. It needs
agent:write, or operator:write with -all.

    $ consul dns flush
    $ consul dns flush -all example.com`).WithClient(false)
	all := c.Flags.Bool("all", false, "Flush all agents of all datacenters. The exit code is 1 unless each has confirmed it.")
	return withAgent(c, "flushing the DNS cache", 0, 1, func(a agent, args []string) error {
		q := url.Values{}
		for _, arg := range args {
			name, err := dnszone.ParseName(arg)
			if err != nil {
				return err
			}
			if dnszone.IsWildcard(name) {
				return errors.New(`leave out "*.": the names below NAME are always included`)
			}
			q.Set("name", name)
		}
		if *all {
			return a.flushAll(q)
		}
		var out struct{ Removed int }
		if err := a.flush("/v1/agent/dns/flush", q, &out); err != nil {
			return err
		}
		c.Say("Answers removed from the cache of this agent: %d", out.Removed)
		return nil
	})
}

func (a agent) flush(path string, q url.Values, out any) error {
	_, err := a.raw.Write(path, nil, out, a.c.Write().WithContext(contextWith(q)))
	if err = a.refusalOf(err); statusOf(err) == http.StatusNotFound {
		return command.ErrNoRoute
	}
	return err
}

// flushAll flushes the DNS caches of all agents. For each datacenter it prints how many agents have confirmed, and lists the rest.
func (a agent) flushAll(q url.Values) error {
	var all []struct {
		Datacenter, Error string
		Confirmed         int
		Unconfirmed       map[string]string
	}
	if err := a.flush("/v1/operator/dns/flush", q, &all); err != nil {
		return err
	}
	complete := true
	for _, dc := range all {
		complete = complete && dc.Error == "" && len(dc.Unconfirmed) == 0
		if dc.Error != "" {
			a.c.Say("%s: not flushed: %s", dc.Datacenter, dc.Error)
			continue
		}
		a.c.Say("%s: %d of %d agents have confirmed.", dc.Datacenter, dc.Confirmed, dc.Confirmed+len(dc.Unconfirmed))
		for _, name := range slices.Sorted(maps.Keys(dc.Unconfirmed)) {
			a.c.Say("  %s %s", name, dc.Unconfirmed[name])
		}
	}
	if !complete {
		return errors.New("some agents have not confirmed it, and may keep old answers until their TTL ends")
	}
	return nil
}
