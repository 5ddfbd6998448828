package explain

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/config"
	"consul.internal/cmd/consul/intention"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/steer"
)

const explainPath = "/v1/internal/dns/explain"

// whatIf is a request to explain a DNS answer for a hypothetical client or traffic policy.
type whatIf struct {
	Name, Type, Zone, Region, Client string
	Policy                           *configentry.Entry `json:",omitempty"`
}

// explanation is the part of the agent's answer that is printed.
type explanation struct {
	Verdict struct {
		Title       string
		Lines, Near []string
	}
	Type, Kind, Datacenter, Label, Tag, By string
	ID, PortName                           string
	Views                                  []struct {
		Kind, Datacenter, Name, Source, Error string
		Index                                 uint64
		Stale                                 bool
		AgeMillis                             int64
	}
	Record *struct {
		Zone, Match, Name string
		Records           []string
	}
	Targets   []steer.Reason
	Steering  *steer.Account
	Instances []struct {
		Node, ID, Address, Status, Reason string
		Port                              int
		Given                             bool
		Datacenter, Zone, Level           string
		Share                             float64
	}
	Steps        []dnszone.ChainStep
	Warnings     []string
	Answer, Note string
}

func explainCommand(a *command.App) *command.Command {
	c := a.New("consul explain [options] name [type] | source destination",
		"Explains a DNS answer or a connection, or lists the most queried names",
		`Shows how the agent answers a DNS query: which instances of the service it returns,
and which it omits because of a check, tag, ACL or limit; the in-memory data it
used, with its age and source; and the answer as dig prints it. The type is A by default.

    $ consul explain web.service.consul
    $ consul explain web.service.dc2.consul SRV
    $ consul explain web.query.consul

The first lines give the verdict. With -datacenter, a name without one is resolved there.

For a name in one of your DNS zones it shows the records that match, and follows an ALIAS.
That needs dns_zone:read. For each name of a chain of CNAME records it shows the DNS zone, the
server that has answered, and the cache's part.

For a name with a traffic policy or a drain it shows each step, and every instance's share
of the lookups. It can do so for another client, and for a policy that is not written yet.

    $ consul explain -from-zone=b web.service.consul
    $ consul explain -policy=web.hcl web.service.consul

With two services it shows whether the first may connect to the second, and which
intention decides. Write default/NAME for a service that looks like a DNS name or type.

    $ consul explain web db

With -top it lists the names that clients queried most in the last 10 to 20 minutes.

    $ consul explain -top=20`).WithClient(true).WithResult()
	most := c.Flags.Int("top", 0, "List this many of the most queried names.")
	var assumed whatIf
	c.Flags.StringVar(&assumed.Zone, "from-zone", "", "Explain for a client in this availability zone (locality.zone).")
	c.Flags.StringVar(&assumed.Region, "from-region", "",
		"Explain for a client in this region; with -from-zone, the default is the agent's.")
	c.Flags.StringVar(&assumed.Client, "from-addr", "", "Explain for the client with this IP address, by its client network and Sticky.")
	policy := c.Flags.String("policy", "",
		"Explain as if the traffic-policy in this file (HCL or JSON; - for standard input) were written.")
	c.Do = func(args []string) error {
		assumes := assumed != whatIf{} || *policy != ""
		if assumes && (*most != 0 || namesConnection(args)) {
			return c.UsageError("-from-zone, -from-region, -from-addr and -policy need a DNS name, such as web.service.consul.")
		}
		if *most != 0 {
			return showTop(c, *most, args)
		}
		if len(args) != 1 && len(args) != 2 {
			return c.UsageError("Expected a name and optionally a type, or two services.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if namesConnection(args) {
			return intention.Explain(c, client, []string{serviceOf(args[0]), serviceOf(args[1])})
		}
		var reply json.RawMessage
		assumed.Name, assumed.Type = args[0], strings.ToUpper(cmp.Or(strings.Join(args[1:], ""), "A"))
		if *policy != "" {
			if assumed.Policy, err = config.Read(c, *policy); err != nil {
				return command.Failure("Error reading the policy: %s", err)
			}
		}
		if assumes {
			_, err = client.Raw().Write(explainPath, &assumed, &reply, nil)
		} else {
			_, err = client.Raw().Query(explainPath+"/"+assumed.Name+"/"+assumed.Type, &reply, &api.QueryOptions{})
		}
		var e explanation
		if err = cmp.Or(err, json.Unmarshal(reply, &e)); err != nil {
			return command.Failure("Error explaining the DNS query for %s: %s", args[0], err)
		}
		c.Result(reply)
		printVerdict(c, &e)
		printSetup(c, client, &e)
		printExplanation(c, &e)
		return nil
	}
	return c
}

// namesConnection reports whether the arguments are two services, and not a DNS name and type.
func namesConnection(args []string) bool {
	if len(args) != 2 {
		return false
	}
	if strings.HasPrefix(args[0], "default/") || strings.HasPrefix(args[1], "default/") || serviceOf(args[1]) != args[1] {
		return true
	}
	types := regexp.MustCompile(`^(A|(?i:AAAA|ANY|[AI]XFR|CAA|CNAME|DNSKEY|DS|HTTPS|MX|NS|PTR|SOA|SRV|SVCB|TXT|TYPE\d+))$`)
	return args[0] != "consul" && !strings.Contains(args[0], ".") && !types.MatchString(args[1])
}

// serviceOf returns the service of a DNS name such as web.service.consul, and any other argument unchanged.
func serviceOf(arg string) string {
	if m := regexp.MustCompile(`^([^./]+)\.(service|connect|virtual)\.`).FindStringSubmatch(arg); m != nil {
		return m[1]
	}
	return arg
}

func printVerdict(c *command.Command, e *explanation) {
	v := &e.Verdict
	if v.Title == "" {
		return
	}
	c.Say("%s.", v.Title)
	for _, line := range v.Lines {
		c.Say("%s", line)
	}
	if len(v.Near) > 0 {
		c.Say("Did you mean %s?", strings.Join(v.Near, " or "))
	}
	c.Say("")
}

// printSetup prints the faults of the set-up if the answer lacks records or rests on old data, because they may be the cause.
func printSetup(c *command.Command, client *api.Client, e *explanation) {
	doubtful := !strings.Contains(e.Answer, "status: NOERROR") || strings.Contains(e.Answer, "ANSWER: 0,")
	for _, v := range e.Views {
		doubtful = doubtful || v.Stale
	}
	if !doubtful {
		return
	}
	setup, _ := command.ReadSetup(client, new(api.QueryOptions))
	if faults := setup.Conditions().Causes().Faults(); len(faults) > 0 {
		c.SayConditions(faults)
		c.Say("")
	}
}

func printExplanation(c *command.Command, e *explanation) {
	rows := [][]string{
		{"Kind", e.Kind}, {"Datacenter", e.Datacenter}, {"Asks for", e.Label}, {"Tag", e.Tag}, {"ID", e.ID}, {"Port", e.PortName},
		{"Answered by", answeredBy(e.By)},
	}
	for _, r := range slices.Concat(recordFacts(e), rows, steeringFacts(e)) {
		if r[1] != "" {
			c.Say("%-12s %s", r[0], r[1])
		}
	}
	printSteps(c, e.Steps)
	if len(e.Views) > 0 {
		c.Say("")
		table := [][]string{{"Data used", "Datacenter", "Name", "Index", "Stale", "Age", "Source"}}
		for _, v := range e.Views {
			table = append(table,
				[]string{v.Kind, v.Datacenter, v.Name, fmt.Sprint(v.Index), fmt.Sprint(v.Stale),
					fmt.Sprintf("%dms", v.AgeMillis), cmp.Or(v.Error, v.Source)})
		}
		c.Table(table)
	}
	if e.Steering != nil && len(e.Steering.Legs) > 0 {
		printShares(c, e)
	} else {
		printSelection(c, e)
	}
	if e.Note != "" && !slices.Contains(e.Verdict.Lines, e.Note) {
		c.Say("\n%s", e.Note)
	}
	for _, text := range e.Warnings {
		c.Say("\nWarning: %s", text)
	}
	c.Say("\n%s", command.Lines(strings.TrimSpace(e.Answer)))
}

// recordFacts returns output rows for the user-defined DNS zone and records that match the queried name.
func recordFacts(e *explanation) (rows [][]string) {
	r := e.Record
	if r == nil {
		return nil
	}
	match := map[string]string{
		"exact": "the name", "wildcard": "the wildcard", "delegation": "the delegation of", "dname": "the DNAME record of",
		"missing": "none; the closest name that exists is",
	}
	zone := r.Zone
	if len(e.Steps) > 0 && e.Steps[0].Source == dnszone.FromSecondary {
		zone += " (secondary)"
	}
	rows = [][]string{{"DNS zone", zone}, {"Match", cmp.Or(match[r.Match], r.Match) + " " + r.Name}}
	for _, text := range r.Records {
		rows = append(rows, []string{"Record", text})
	}
	return rows
}

// printSelection prints the targets and instances of a name whose answer does not use traffic shares.
func printSelection(c *command.Command, e *explanation) {
	if len(e.Targets) > 0 {
		c.Say("")
		table := [][]string{{"Used", "Datacenter", "Service", "Subset", "Data", "Healthy", "Reason"}}
		for _, t := range e.Targets {
			table = append(table,
				[]string{yesOrNo(t.Used), t.Datacenter, t.Service, cmp.Or(t.Subset, "-"), freshness(t.State), fmt.Sprint(t.Healthy), t.Why})
		}
		c.Table(table)
	}
	if len(e.Instances) > 0 {
		c.Say("")
		table := [][]string{{"Given", "Node", "ID", "Address", "Status", "Reason"}}
		for _, i := range e.Instances {
			table = append(table, []string{yesOrNo(i.Given), i.Node, i.ID, fmt.Sprintf("%s:%d", i.Address, i.Port), i.Status, i.Reason})
		}
		c.Table(table)
	}
}

// answeredBy describes the source of an answer. The API says "zone" for all names that the agent is authoritative for.
func answeredBy(source string) string {
	if source == "zone" {
		return "this agent"
	}
	return source
}

// freshness describes the state of the agent's data on a target.
func freshness(state string) string {
	if state == "current" {
		return "up to date"
	}
	return state
}

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// showTop prints the n most queried names.
func showTop(c *command.Command, n int, args []string) error {
	if len(args) != 0 || n < 0 {
		return c.UsageError("-top takes a number above 0 and no name.")
	}
	client, err := c.Open()
	if err != nil {
		return err
	}
	var top struct {
		Seconds   float64
		Questions uint64
		Names     []struct {
			Name, Type, Status string
			Questions, Surplus uint64
		}
	}
	if _, err := client.Raw().Query(fmt.Sprintf("/v1/internal/dns/top/%d", n), &top, &api.QueryOptions{}); err != nil {
		return command.Failure("Error reading the most queried names: %s", err)
	}
	c.Result(top)
	c.Say("%d queries in %.1f seconds", top.Questions, top.Seconds)
	if len(top.Names) == 0 {
		return nil
	}
	c.Say("")
	table := [][]string{{"Name", "Type", "Questions", "Share", "Last status"}}
	for _, v := range top.Names {
		count := fmt.Sprint(v.Questions)
		if v.Surplus > 0 {
			count = fmt.Sprintf("%d to %d", v.Questions-v.Surplus, v.Questions)
		}
		table = append(table,
			[]string{v.Name, v.Type, count, fmt.Sprintf("%.1f%%", 100*float64(v.Questions)/float64(top.Questions)), v.Status})
	}
	c.Table(table)
	return nil
}
