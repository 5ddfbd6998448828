package dns

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/dnszone"
	"consul.internal/model/preview"
)

// settingFlags registers the flags for a zone's settings. The returned function applies the flags that were given, and reports
// whether there were any.
func settingFlags(c *command.Command) (apply func(*dnszone.Settings) bool) {
	var allow, notify command.List
	fallThrough := c.Flags.Bool("fall-through", false, "Send the names that the DNS zone lacks to the recursors.")
	c.Flags.Var(&allow, "allow-transfer", "Address or network that may transfer the DNS zone without a key. May be repeated.")
	c.Flags.Var(&notify, "notify", "Address of a secondary that gets a NOTIFY after each change. May be repeated.")
	key := c.Flags.String("notify-key", "", "Name of the TSIG key that signs NOTIFY messages.")
	applyForward := forwardFlags(c)
	return func(s *dnszone.Settings) (given bool) {
		c.Flags.Visit(func(f *flag.Flag) {
			switch f.Name {
			case "fall-through":
				s.FallThrough = *fallThrough
			case "allow-transfer":
				s.Transfer.Allow = items(allow)
			case "notify":
				s.Transfer.Notify = items(notify)
			case "notify-key":
				s.Transfer.NotifyKey = *key
			default:
				return
			}
			given = true
		})
		return applyForward(&s.Forward) || given
	}
}

// items returns the values of a repeatable flag, splitting them at commas and spaces.
func items(l command.List) []string { return strings.Fields(strings.ReplaceAll(l.String(), ",", " ")) }

func zoneCreateCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone create [options] ZONE", "Creates a DNS zone",
		`Creates a DNS zone. From then on all agents answer its names themselves, and no longer
ask the recursors. It needs operator:write. A zone that exists is left as it is.

    $ consul dns zone create corp.example
    $ consul dns zone create -fall-through example.com

With -forward, the agents ask other servers for the zone's names.

    $ consul dns zone create -forward=10.0.0.10,10.0.0.11 ad.corp.example
    $ consul dns zone create -forward=resolver.service.aws.consul eu-west-1.compute.internal

With -primary, the zone is a read-only copy of another server's. The command waits 5 s for
the first transfer. If that fails, the zone stays, and the exit code is 1.

    $ consul dns zone create -primary=10.0.0.5 -key-file=xfer.key corp.example`).WithClient(false)
	apply, source := settingFlags(c), sourceFlags(c)
	gate := dryrun.ForNames(c)
	return withAgent(c, "creating the DNS zone", 1, 1, func(a agent, args []string) error {
		zone, err := parseZone(args[0])
		if err != nil {
			return err
		}
		var settings dnszone.Settings
		given := apply(&settings)
		if isSet(c, "forward") && len(settings.Forward.Servers) == 0 {
			// Without servers this would create an empty writable zone, which would shadow the real names.
			return errors.New("-forward names no server")
		}
		body, err := source.body(settings)
		if err != nil {
			return err
		}
		var old dnszone.Description
		keep := func() error {
			if (given || source.given()) && !body.Means(old.Settings) {
				return fmt.Errorf(`%s exists already, with other settings: change them with "consul dns zone update"`, old.Name)
			}
			c.Say("DNS zone %s exists already. Nothing was changed.", old.Name)
			return nil
		}
		if gate.Dry && a.get(zonePath(zone), nil, &old) == nil {
			return keep()
		}
		change := &preview.Zone{Name: zone, Create: true, Settings: &body.Settings}
		if proceed, err := gate.Check(a.raw, preview.Change{Zone: change}); !proceed {
			return err
		}
		out, err := a.put(zonePath(zone), ifIndex(0), body)
		switch {
		case err == nil:
			c.Say("DNS zone %s was created.", dnszone.Display(zone))
			return a.reportCopy(out.Zone)
		case statusOf(err) != http.StatusConflict || a.get(zonePath(zone), nil, &old) != nil:
			return err
		}
		return keep()
	})
}

func zoneUpdateCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone update [options] ZONE", "Changes the settings of a DNS zone",
		`Changes the settings that the options name, and keeps the others. An empty value clears
a setting. It needs operator:write, and dns_zone:read for the zone.

    $ consul dns zone update -allow-transfer=10.0.0.53 -notify=10.0.0.53 corp.example
    $ consul dns zone update -fall-through=false -notify= corp.example`).WithClient(false)
	apply, source := settingFlags(c), sourceFlags(c)
	gate := dryrun.ForNames(c)
	return withAgent(c, "updating the DNS zone", 1, 1, func(a agent, args []string) error {
		if !apply(new(dnszone.Settings)) && !source.given() {
			return errors.New("no setting is given: \"consul dns zone update -help\" lists them")
		}
		z, err := a.describe(args[0])
		if err != nil {
			return err
		}
		apply(&z.Settings)
		body, err := source.body(z.Settings)
		if err != nil {
			return err
		}
		if proceed, err := gate.Check(a.raw, preview.Change{Zone: &preview.Zone{Name: z.Name, Settings: &body.Settings}}); !proceed {
			return err
		}
		out, err := a.put(zonePath(z.Name), ifIndex(z.ModifyIndex), body)
		if err == nil && out.Changed {
			c.Say("DNS zone %s was updated.", z.Name)
		} else if err == nil {
			c.Say("DNS zone %s has these settings already.", z.Name)
		}
		if err != nil || !source.given() {
			return err
		}
		return a.reportCopy(out.Zone)
	})
}

// describe parses a zone name from the command line and fetches the zone's description.
func (a agent) describe(text string) (z dnszone.Description, err error) {
	zone, err := parseZone(text)
	if err == nil {
		err = a.get(zonePath(zone), nil, &z)
	}
	return z, err
}

func zoneListCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone list [options]", "Lists the DNS zones",
		"Lists the DNS zones for which the token has dns_zone:read.").WithClient(true)
	asJSON := c.JSONFormat()
	return withAgent(c, "listing the DNS zones", 0, 0, func(a agent, _ []string) error {
		var all []dnszone.Description
		switch err := a.get(zonesPath, nil, &all); {
		case err != nil:
			return err
		case *asJSON:
			c.JSON(all, "    ")
			return nil
		case len(all) == 0:
			c.Say("No DNS zone was found.")
			return nil
		}
		rows := [][]string{{"Zone", "Records", "Serial", "Fall through", "Allow transfer", "Notify", "Type", "Servers"}}
		list := func(items []string) string { return cmp.Or(strings.Join(items, ","), "-") }
		for _, z := range all {
			rows = append(rows, []string{
				z.Name, strconv.Itoa(z.Records), fmt.Sprint(z.Serial), strconv.FormatBool(z.FallThrough), list(z.Transfer.Allow),
				list(z.Transfer.Notify), typeOf(z), cmp.Or(z.Forward.String(), list(z.Source.Primaries)),
			})
		}
		c.Table(rows)
		return nil
	})
}

func zoneDeleteCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone delete [options] ZONE", "Deletes a DNS zone with its records",
		`Deletes a DNS zone with its records and TSIG keys. Its names then go to the recursors. The
command asks first if the zone has records. It needs operator:write.`).WithClient(false)
	gate := dryrun.ForNames(c)
	return withAgent(c, "deleting the DNS zone", 1, 1, func(a agent, args []string) error {
		zone, err := parseZone(args[0])
		if err != nil {
			return err
		}
		var z dnszone.Description
		var cas url.Values
		if !gate.Yes && !gate.Dry {
			if z, err = a.describe(zone); err != nil {
				return err
			}
			cas = ifIndex(z.ModifyIndex)
		}
		risks, err := gate.Preview(a.raw, c.Write(), preview.Change{Zone: &preview.Zone{Name: zone, Delete: true}})
		if err != nil {
			return err
		}
		if z.Records > 0 { // this question is also put to a script
			dryrun.Warn(c, risks)
			if !c.Confirm(fmt.Sprintf("Delete DNS zone %s with its %s?", z.Name, records(z.Records))) {
				return errDeclined
			}
		} else if proceed, err := gate.Pass(risks); !proceed {
			return err
		}
		if err = a.delete(zonePath(zone), cas); err == nil {
			c.Say("DNS zone %s was deleted.", dnszone.Display(zone))
		}
		return err
	})
}
