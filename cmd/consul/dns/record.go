package dns

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/dnszone"
	"consul.internal/model/dnszone/zonefile"
	"consul.internal/model/preview"
)

// recordsPath is the endpoint for records by name. The agent picks the closest enclosing zone.
const recordsPath = "/v1/dns/records"

func recordSetCommand(a *command.App) *command.Command {
	return changeCommand(dnszone.VerbSet, a.New("consul dns record set [options] NAME TYPE DATA...", "Sets the records of a name and type",
		`Replaces the records of a name and type, in the closest DNS zone above the name. Each
DATA is one record, written as in a zone file. All names are fully qualified. The text of
a TXT record needs no quotes of its own. The NAME of a PTR record may be an IP address.
It needs dns_zone:write.

    $ consul dns record set -ttl=5m printer.corp.example A 10.0.0.40 10.0.0.41
    $ consul dns record set db.corp.example ALIAS primary.postgres.service.consul
    $ consul dns record set corp.example MX '10 mail.corp.example'
    $ consul dns record set corp.example TXT 'v=spf1 mx -all'`))
}

func recordAddCommand(a *command.App) *command.Command {
	return changeCommand(dnszone.VerbAdd, a.New("consul dns record add [options] NAME TYPE DATA...", "Adds records to a name",
		`Adds records, and keeps those that the name has. The arguments are those of
"consul dns record set". It needs dns_zone:write.

    $ consul dns record add printer.corp.example A 10.0.0.42`))
}

func recordDeleteCommand(a *command.App) *command.Command {
	return changeCommand(dnszone.VerbDelete, a.New("consul dns record delete [options] NAME [TYPE [DATA...]]", "Deletes records of a name",
		`Deletes the given records. Without DATA it deletes all of the type, and without TYPE all
of the name. Records of one datacenter are deleted only with -only-in. It needs
dns_zone:write.

    $ consul dns record delete printer.corp.example A 10.0.0.42`))
}

func changeCommand(verb dnszone.Verb, c *command.Command) *command.Command {
	c.WithClient(false)
	step, least := dnszone.Step{Verb: verb}, 1
	var ttl string
	if verb != dnszone.VerbDelete {
		least = 3
		c.Flags.StringVar(&ttl, "ttl", "", "TTL of all records of the name and type, such as 300 or 5m. Default: unchanged, or 60 seconds.")
	}
	c.Flags.StringVar(&step.Datacenter, "only-in", "", "The only datacenter that has these records. They replace the general ones there.")
	cas := c.Flags.String("cas", "",
		`Write only if the records have this index, which "consul dns record list" shows. 0 means that there must be none.`)
	gate := dryrun.ForNames(c)
	c.Narrowing("only-in", "cas")
	c.NonEmpty("only-in", "ttl", "cas")
	return withAgent(c, "changing the records", least, -1, func(a agent, args []string) error {
		err := cmp.Or(parseRecord(&step.Record, args), parseNumbers(&step.Record, ttl, *cas))
		if err != nil {
			return err
		}
		if proceed, err := gate.Check(a.raw, preview.Change{Zone: &preview.Zone{Step: &step}}); !proceed {
			return err
		}
		out, err := a.put(recordsPath, nil, dnszone.Batch{Changes: []dnszone.Step{step}})
		if err != nil {
			return err
		}
		c.Say("%s", outcome(&step, out))
		return nil
	})
}

// ownerOf returns the NAME in NAME [TYPE...]. An IP address stands for its reverse name, unless TYPE is another type than PTR.
func ownerOf(args []string) string {
	if len(args) > 1 && !strings.EqualFold(args[1], "PTR") {
		return args[0]
	}
	return cmp.Or(dnszone.ReverseName(args[0]), args[0])
}

// parseRecord parses NAME [TYPE [DATA...]].
func parseRecord(r *dnszone.Record, args []string) (err error) {
	if r.Name, err = dnszone.ParseName(ownerOf(args)); err != nil || len(args) == 1 {
		return err
	}
	if r.Type, err = dnszone.ParseType(args[1]); err != nil {
		return err
	}
	if r.Type.IsMeta() {
		return fmt.Errorf("a DNS zone cannot have records of type %s", r.Type)
	}
	r.Data = args[2:]
	if len(r.Data) > 1 && r.Type.IsText() && (r.Data[0] == "v=spf1" || strings.HasSuffix(r.Data[0], ";")) {
		return errors.New("each word would become a record of its own: put the whole text into quotes")
	}
	if _, err = r.Set(); err != nil && len(r.Data) > 1 && !r.Type.IsText() {
		// Try the arguments as one unquoted record, as in: MX 10 mail.example
		whole := strings.Join(r.Data, " ")
		if _, joined := r.Type.ParseInput(whole); joined == nil {
			r.Data, err = []string{whole}, nil
		}
	}
	return err
}

func parseNumbers(r *dnszone.Record, ttl, cas string) (err error) {
	if ttl != "" {
		r.TTL = new(uint32)
		if *r.TTL, err = zonefile.ParseTTL(ttl); err != nil {
			return err
		}
	}
	if cas == "" {
		return nil
	}
	r.ModifyIndex = new(uint64)
	if *r.ModifyIndex, err = strconv.ParseUint(cas, 10, 64); err != nil || r.Type == 0 {
		return errors.New(`-cas needs a TYPE, and the index that "consul dns record list" shows for it, as in -cas=42`)
	}
	return nil
}

func outcome(s *dnszone.Step, out dnszone.Result) string {
	what := dnszone.Display(s.Name)
	if s.Type != 0 {
		what += " " + s.Type.String()
	}
	if s.Datacenter != "" {
		what += " in " + s.Datacenter
	}
	switch {
	case !out.Changed && s.Verb == dnszone.VerbDelete:
		return what + ": no such record was found. Nothing was changed."
	case !out.Changed:
		return what + ": the records exist already. Nothing was changed."
	case s.Verb == dnszone.VerbDelete:
		return fmt.Sprintf("%s: deleted from DNS zone %s.", what, out.Zone.Name)
	}
	return fmt.Sprintf("%s: %s written to DNS zone %s.", what, records(len(s.Data)), out.Zone.Name)
}

func recordListCommand(a *command.App) *command.Command {
	c := a.New("consul dns record list [options] [NAME [TYPE]]", "Lists records",
		`Lists the records of a name. If the name is that of a DNS zone, it lists all records of
the zone. Without a name it lists those of all zones. It needs dns_zone:read.`).WithClient(true)
	asJSON := c.JSONFormat()
	return withAgent(c, "listing the records", 0, 2, func(a agent, args []string) error {
		all, err := a.listRecords(args)
		switch {
		case err != nil:
			return err
		case *asJSON:
			c.JSON(all, "    ")
			return nil
		case len(all) == 0:
			c.Say("No record was found.")
			return nil
		}
		rows := [][]string{{"Name", "Type", "TTL", "Only in", "Index", "Data"}}
		number := func(r dnszone.Record) (ttl, index string) {
			if ttl, index = "-", "-"; r.TTL != nil {
				ttl = fmt.Sprint(*r.TTL)
			}
			if r.ModifyIndex != nil {
				index = fmt.Sprint(*r.ModifyIndex)
			}
			return ttl, index
		}
		for _, r := range all {
			ttl, index := number(r)
			for _, data := range r.Data {
				rows = append(rows, []string{r.Name, r.Type.String(), ttl, cmp.Or(r.Datacenter, "-"), index, data})
			}
		}
		c.Table(rows)
		return nil
	})
}

func (a agent) listRecords(args []string) (all []dnszone.Record, err error) {
	var zones []dnszone.Description
	q := url.Values{}
	if len(args) == 2 {
		q.Set("type", args[1])
	}
	if len(args) == 0 {
		err = a.get(zonesPath, nil, &zones)
	} else {
		var l dnszone.Listing
		q.Set("name", ownerOf(args))
		err = a.get(recordsPath, q, &l)
		if name, _ := dnszone.ParseName(args[0]); err != nil || dnszone.Display(name) != l.Zone.Name { // the agent has checked the name
			return l.Records, err
		}
		q.Del("name")
		zones = append(zones, l.Zone)
	}
	all = []dnszone.Record{}
	for _, z := range zones {
		if err := z.RefuseRead(); err != nil {
			if z.Type() != dnszone.Forwarded {
				a.c.Fail("Warning: %s", err)
			}
			continue
		}
		var l dnszone.Listing
		if err := a.get(zonePath(z.Name)+"/records", q, &l); err != nil {
			return nil, err
		}
		all = append(all, l.Records...)
	}
	return all, err
}
