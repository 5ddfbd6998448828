package dns

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/cmd/consul/lookups"
	"consul.internal/internal/hclconf"
	"consul.internal/model/dnszone"
	"consul.internal/model/dnszone/zonefile"
	"consul.internal/model/preview"
)

// shownLines is the maximum number of diff lines that an import prints before it asks for confirmation.
const shownLines = 100

func importCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone import [options] ZONE FILE", "Makes a DNS zone match a zone file or a hosts file",
		`Reads a BIND zone file or a hosts file, shows the difference from the DNS zone, and asks.
All changes then take effect at once. FILE may be - for standard input.

Records that the file lacks are deleted, except for ALIAS records and those of one
datacenter. A hosts file replaces only A and AAAA records, or in a reverse zone PTR records.

It needs dns_zone:write. It creates a zone that does not exist, which needs operator:write.

    $ consul dns zone import corp.example corp.example.zone
    $ consul dns zone import -merge corp.example /etc/hosts`).WithClient(false)
	yes := c.Flags.Bool("yes", false, "Do not ask.")
	dry := c.Flags.Bool("dry-run", false, "Show the whole difference, have the leader check it, and change nothing.")
	merge := c.Flags.Bool("merge", false, "Keep the records of all names and types that the file lacks.")
	users := lookups.NewFlag(c)
	var format zonefile.Format
	c.Flags.Func("format", "Format of the file: zone or hosts. Default: the first entry decides.", func(text string) error {
		if format = zonefile.Format(text); format != zonefile.Zone && format != zonefile.Hosts {
			return errors.New("use zone or hosts")
		}
		return nil
	})
	return withAgent(c, "importing the DNS zone", 2, 2, func(a agent, args []string) error {
		if args[1] == "-" && !*yes && !*dry {
			return errors.New("standard input cannot supply both the file and your confirmation: use -dry-run, and then -yes")
		}
		f, err := readZoneFile(c, args[0], args[1], format)
		if err != nil {
			return err
		}
		index, have, err := a.current(f.Zone)
		if err == nil && index == 0 {
			err = dnszone.RefuseNetwork(f.Zone)
		}
		if err != nil {
			return err
		}
		plan, err := f.Compare(have, *merge)
		if err != nil {
			return err
		}
		name := dnszone.Display(f.Zone)
		showPlan(c, f.Zone, plan, index == 0, *dry)
		users.Show("", replacedNames(plan))
		dryrun.Warn(c, importRisks(f.Zone, index == 0, have, plan))
		switch {
		case len(plan.Differences) == 0:
			return nil
		case !*dry && !*yes && !c.Confirm("Make these changes?"):
			return errDeclined
		}
		out, err := a.upload(f.Zone, index, plan, *dry)
		if *dry && statusOf(err) == http.StatusForbidden { // a read-only token is enough for a dry run
			c.Fail("Warning: the import would fail with this token: %s", err)
			err = nil
		}
		switch {
		case err != nil:
			if at, ok := f.Locate(err.Error()); ok {
				err = fmt.Errorf("%s: %w", at, err)
			}
		case *dry:
			c.Say("This was a dry run. Nothing was changed.")
		default:
			c.Say("DNS zone %s now has %s.", name, records(out.Zone.Records))
		}
		return err
	})
}

// replacedNames returns the names whose records an import changes or deletes.
func replacedNames(plan *zonefile.Plan) (names []string) {
	for _, d := range plan.Differences {
		if d.Old != nil {
			names = append(names, dnszone.Display(d.Old.Name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// importRisks returns the reasons why an import is a large change. A record whose data is replaced does not count as deleted.
func importRisks(zone string, create bool, have []*dnszone.Set, plan *zonefile.Plan) []string {
	if create {
		return preview.Hiding(zone, dnszone.Settings{})
	}
	size := func(s *dnszone.Set) int {
		if s == nil || s.Generated || !s.CountsIn(zone) {
			return 0
		}
		return len(s.Data)
	}
	var total, deleted int
	for _, s := range have {
		total += size(s)
	}
	for _, d := range plan.Differences {
		deleted += max(0, size(d.Old)-size(d.New))
	}
	return preview.Loss(zone, deleted, total)
}

func readZoneFile(c *command.Command, name, path string, format zonefile.Format) (*zonefile.File, error) {
	zone, err := parseZone(name)
	if err != nil {
		return nil, err
	}
	src := zonefile.Source{Name: path, Format: format, Include: readPath}
	if path == "-" {
		src.Name = "standard input"
		src.Text, err = readText(src.Name, c.In)
	} else {
		src.Text, err = readPath(path)
	}
	if err != nil {
		return nil, err
	}
	f, err := zonefile.Read(zone, src)
	for _, text := range f.Warnings() {
		c.Fail("Warning: %s", text)
	}
	if f.Signed {
		c.Fail("Warning: %s", dnszone.UnsignedRisk)
	}
	return f, err
}

func readPath(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // opened read-only
	return readText(path, f)
}

// readText reads r as text, converting UTF-16 and stripping a byte order mark. It tolerates invalid UTF-8, which occurs in the
// comments of old zone files.
func readText(name string, r io.Reader) (string, error) {
	src, err := io.ReadAll(io.LimitReader(r, zonefile.MaxText+1))
	if len(src) > zonefile.MaxText {
		return "", fmt.Errorf("%s is larger than %d MiB", name, zonefile.MaxText>>20)
	}
	if text, other := hclconf.Text(name, src); other == nil {
		src = text
	}
	return string(src), err
}

// current returns the ModifyIndex and the record sets of a writable zone. The index is 0 if the zone does not exist.
func (a agent) current(zone string) (index uint64, sets []*dnszone.Set, err error) {
	var l dnszone.Listing
	if err := a.get(zonePath(zone)+"/records", nil, &l); err != nil && statusOf(err) != http.StatusNotFound {
		return 0, nil, err
	}
	if err := l.Zone.RefuseWrite(); err != nil {
		return 0, nil, err
	}
	sets = make([]*dnszone.Set, len(l.Records))
	for i := range l.Records {
		if sets[i], err = l.Records[i].Set(); err != nil {
			return 0, nil, err
		}
	}
	return l.Zone.ModifyIndex, sets, nil
}

// showPlan prints the differences and their sum. It counts records as the zone does, without the zone's own SOA and NS records.
func showPlan(c *command.Command, apex string, plan *zonefile.Plan, create, whole bool) {
	zone := dnszone.Display(apex)
	var added, deleted, lines int
	show := func(sign string, count *int, s, other *dnszone.Set) {
		if s == nil {
			return
		}
		ttl := fmt.Sprintf(" (TTL %d)", s.TTL)
		if s.Type == dnszone.ALIAS {
			ttl = ""
		}
		for _, d := range s.Data {
			if other != nil && other.TTL == s.TTL && slices.ContainsFunc(other.Data, func(o dnszone.Data) bool { return slices.Equal(o, d) }) {
				continue
			}
			if s.CountsIn(apex) {
				*count++
			}
			if lines++; whole || lines <= shownLines {
				c.Say("%s %s %s%s", sign, s.Key(), s.Type.Text(d), ttl)
			}
		}
	}
	for _, d := range plan.Differences {
		show("-", &deleted, d.Old, d.New)
		show("+", &added, d.New, d.Old)
	}
	if more := lines - shownLines; more > 0 && !whole {
		c.Say("... and %d more, which -dry-run shows.", more)
	}
	switch {
	case create:
		c.Say("DNS zone %s does not exist. The import creates it with %s.", zone, records(added))
	case len(plan.Differences) == 0:
		c.Say("DNS zone %s matches the file. There is nothing to change.", zone)
	default:
		c.Say("The import adds %s to DNS zone %s, and deletes %d.", records(added), zone, deleted)
	}
	if lines > added+deleted {
		c.Say("It also writes the zone's own SOA or NS data, which is not counted.")
	}
	if plan.Kept > 0 {
		c.Say(`It keeps %s of type ALIAS or for one datacenter that the file lacks. "consul dns record delete" deletes such records.`,
			records(plan.Kept))
	}
}

// upload sends the record changes in plan to the agent, in several parts if necessary. index is the zone's expected ModifyIndex, or
// 0 for a new zone.
func (a agent) upload(zone string, index uint64, plan *zonefile.Plan, dryRun bool) (out dnszone.Result, err error) {
	var all dnszone.Batch
	for _, d := range plan.Differences {
		all.Changes = append(all.Changes, dnszone.StepBetween(d.Old, d.New))
	}
	parts := all.Divide(index, dryRun)
	for i, part := range parts {
		if len(parts) > 1 && (i == 0 || 10*(i+1)/len(parts) != 10*i/len(parts)) {
			a.c.Fail("Sending part %d of %d.", i+1, len(parts))
		}
		out, err = a.put(zonePath(zone)+"/records", part.Query, part.Batch)
		if statusOf(err) == http.StatusConflict {
			return out, fmt.Errorf("%w; the import has changed nothing, and can be repeated", err)
		}
		if err != nil {
			return out, err
		}
	}
	return out, nil
}

func exportCommand(a *command.App) *command.Command {
	c := a.New("consul dns zone export [options] ZONE", "Prints a DNS zone as a zone file",
		`Prints a DNS zone as a BIND zone file. ALIAS records and those of one datacenter become
comments, which "consul dns zone import" reads. It needs dns_zone:read.`).WithClient(true)
	return withAgent(c, "exporting the DNS zone", 1, 1, func(a agent, args []string) error {
		zone, err := parseZone(args[0])
		if err != nil {
			return err
		}
		var l dnszone.Listing
		if err := a.get(zonePath(zone)+"/records", nil, &l); err != nil {
			return err
		}
		return zonefile.Write(c.Records(c.Out), &l)
	})
}
