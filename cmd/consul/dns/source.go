package dns

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/shell"
	"consul.internal/model/dnszone"
)

// sourceOptions has the flags of a secondary zone.
type sourceOptions struct {
	c         *command.Command
	primaries command.List
	keyFile   string
}

func sourceFlags(c *command.Command) *sourceOptions {
	o := &sourceOptions{c: c}
	c.Flags.Var(&o.primaries, "primary", "Address of a server from which the DNS zone is copied. May be repeated.")
	c.Flags.StringVar(&o.keyFile, "key-file", "", "File of BIND or Knot with the TSIG key for -primary.")
	return o
}

func (o *sourceOptions) given() bool { return isSet(o.c, "primary") || isSet(o.c, "key-file") }

// body returns the request body for a zone with the settings s, after applying -primary and -key-file.
func (o *sourceOptions) body(s dnszone.Settings) (body dnszone.Configuration, err error) {
	body.Settings = s
	if isSet(o.c, "primary") {
		if body.Source.Primaries = items(o.primaries); len(body.Source.Primaries) == 0 {
			return body, errors.New(`-primary names no server; "consul dns zone detach" makes a secondary zone writable`)
		}
	}
	if isSet(o.c, "key-file") {
		body.Source.Key = ""
	}
	if o.keyFile != "" {
		if body.SourceKey, err = readKeyFile(o.keyFile, ""); err == nil {
			body.Source.Key = body.SourceKey.Name
		}
	}
	return body, err
}

// readKeyFile reads a TSIG key from a file. dnszone.ParseKeyFile describes the formats and the name parameter.
func readKeyFile(path, name string) (*dnszone.TSIGKey, error) {
	const limit = 1 << 20
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("-key-file: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit))
	if err != nil {
		return nil, fmt.Errorf("-key-file: %w", err)
	}
	k, err := dnszone.ParseKeyFile(string(hclconf.ToUTF8(text)), name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return k, nil
}

// reportCopy prints the result of the transfer attempt that follows a change to a secondary zone's settings. It returns an error if
// the attempt failed.
func (a agent) reportCopy(z dnszone.Description) error {
	switch {
	case z.Type() != dnszone.Secondary:
		return nil
	case z.Copy.Error != "":
		a.c.Fail("It could not be copied: %s", z.Copy.Error)
		a.c.Fail(`The leader keeps trying, and "consul dns zone status %s" shows the result.`, shell.Args(z.Name))
		if z.Copy.Transferred == 0 {
			a.c.Fail("Until then, its names are answered with SERVFAIL.")
		}
		return errDeclined
	case z.Copy.Transferred == 0:
		a.c.Say(`The first transfer is still running, and "consul dns zone status %s" shows its result.`, shell.Args(z.Name))
		return nil
	}
	a.c.Say("It has %s with the serial %d, copied from %s.", records(z.Records), z.Serial, cmp.Or(z.Copy.From, "a backup"))
	a.sayRemarks(z)
	return nil
}

func (a agent) sayRemarks(z dnszone.Description) {
	for _, line := range z.Remarks() {
		a.c.Say("Note: %s", line)
	}
}

// typeOf returns a zone's type for "consul dns zone list". For a secondary zone with a problem, it appends the transfer state.
func typeOf(z dnszone.Description) string {
	if state := z.Copy.State(time.Now()); z.Type() == dnszone.Secondary && state != dnszone.CopyOK {
		return fmt.Sprintf("%s (%s)", z.Type(), state)
	}
	return string(z.Type())
}

func zoneStatusCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone status [options] ZONE", "Shows how a secondary zone is copied",
		`Shows the last transfer of a secondary zone, its last error, and the records that were
left out. The state is ok, failing, held, expired or empty. It needs dns_zone:read.`).WithClient(true)
	asJSON := c.JSONFormat()
	return withAgent(c, "reading the DNS zone", 1, 1, func(a agent, args []string) error {
		z, err := a.describe(args[0])
		switch {
		case err != nil:
			return err
		case z.Type() != dnszone.Secondary:
			return fmt.Errorf("%s is a %s zone, and only secondary zones have a status", z.Name, z.Type())
		case *asJSON:
			c.JSON(z, "    ")
			return nil
		}
		rows := [][]string{
			{"State:", string(z.Copy.State(time.Now()))}, {"Primaries:", z.Source.String()},
			{"Key:", cmp.Or(dnszone.Display(z.Source.Key), "none")},
		}
		if z.Copy.Transferred != 0 {
			rows = append(rows, []string{"Records:", fmt.Sprint(z.Records)}, []string{"Serial:", fmt.Sprint(z.Serial)},
				[]string{"Last transfer:", fmt.Sprintf("%s from %s", z.Copy.Transferred, cmp.Or(z.Copy.From, "a backup"))},
				[]string{"Expires:", z.Copy.Expires.String()})
		}
		if z.Copy.Error != "" {
			rows = append(rows, []string{"Error:", z.Copy.Error})
		}
		for _, row := range rows {
			c.Say("%-15s%s", row[0], row[1])
		}
		a.sayRemarks(z)
		return nil
	})
}

func zoneAcceptCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone accept [options] ZONE ID", "Accepts a held transfer",
		`Accepts the transfer of a secondary zone that is held, because it deletes more than a
third of the records or has a lower serial. "consul dns zone status" shows its ID. The
command fails if another transfer is held by now. It needs operator:write.

    $ consul dns zone accept corp.example 5c1f09ab`).WithClient(false)
	gate := dryrun.NeverAsking(c)
	return withAgent(c, "accepting the transfer", 2, 2, func(a agent, args []string) error {
		if gate.Dry {
			z, err := a.describe(args[0])
			if err != nil {
				return err
			}
			held := z.Copy.Held
			if held.ID == "" || held.ID != args[1] {
				return fmt.Errorf(`no transfer with the ID %q is held: see "consul dns zone status %s"`, args[1], shell.Args(z.Name))
			}
			c.Say("The transfer from %s has the serial %d, and would delete %d of %s.", held.From, held.Serial, held.Deletes, records(z.Records))
			return gate.End()
		}
		z, err := a.changeSource(args[0], "/accept", url.Values{"id": {args[1]}})
		if err == nil {
			c.Say("The transfer was accepted. DNS zone %s has %s with the serial %d.", z.Name, records(z.Records), z.Serial)
		}
		return err
	})
}

func zoneDetachCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone detach [options] ZONE", "Makes a secondary zone writable",
		`Copies the last changes of a secondary zone, and makes it writable. It keeps its
records and its serial. This cannot be undone. It needs operator:write.`).WithClient(false)
	force := c.Flags.Bool("force", false, "Keep the present copy if the primary fails, or a transfer is held.")
	return withAgent(c, "detaching the DNS zone", 1, 1, func(a agent, args []string) error {
		z, err := a.changeSource(args[0], "/detach", url.Values{"force": {strconv.FormatBool(*force)}})
		if err == nil {
			c.Say("DNS zone %s is writable now. It has %s with the serial %d.", z.Name, records(z.Records), z.Serial)
		}
		return err
	})
}

func (a agent) changeSource(text, action string, q url.Values) (dnszone.Description, error) {
	zone, err := parseZone(text)
	if err != nil {
		return dnszone.Description{}, err
	}
	out, err := a.put(zonePath(zone)+action, q, nil)
	return out.Zone, err
}
