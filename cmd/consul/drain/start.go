package drain

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/await"
	"consul.internal/cmd/consul/command"
	lookupscmd "consul.internal/cmd/consul/lookups"
	"consul.internal/internal/shell"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
)

// order is the body of PUT /v1/drain.
type order struct {
	catalog.DrainOrder
	For    string
	DryRun bool
}

// result is the output of -format=json. A dry run has no Drain, and only a wait has Arrival.
type result struct {
	Preview *catalog.DrainPreview `json:",omitempty"`
	Drain   *catalog.Drain        `json:",omitempty"`
	Arrival *arrival.Report       `json:",omitempty"`
	Lookups *lookups.Report       `json:",omitempty"`
}

func startCommand(a *command.App) *command.Command {
	c := a.New("consul drain [options]", "Takes nodes, an availability zone or a datacenter out of the answers",
		`Takes instances out of DNS, prepared queries, the mesh and the steered port for a limited time.
Programs that read port 8500 do not follow it. It needs operator:write.

The command first shows what each service keeps. If all healthy instances of a name
are drained, DNS keeps returning them.

    $ consul drain -zone=b -for=2h -reason="power work"
    $ consul drain -datacenter=dc2 -node-meta=rack=7 -for=30m
    $ consul drain -datacenter=dc2 -service=web -for=1h -dry-run
    $ consul drain -node=w1 -for=2h -wait

With -wait, the exit code says whether the drain has arrived.
`+await.ExitCodes).WithClient(false)
	var o catalog.DrainOrder
	var dc, lasts string
	c.Flags.StringVar(&o.Zone, "zone", "", "Drain the instances in this availability zone (locality.zone).")
	c.Flags.StringVar(&o.Node, "node", "", "Drain the instances on this node.")
	c.Flags.Var((*command.Map)(&o.NodeMeta), "node-meta",
		"Drain the nodes with this metadata, as key=value. If it is repeated, a node must have all pairs.")
	c.Flags.StringVar(&dc, "datacenter", "",
		"Datacenter of -zone, -node and -node-meta, by default the agent's. Without those flags, all of this datacenter is drained.")
	c.Flags.StringVar(&o.Service, "service", "", "Drain only this service.")
	c.Flags.StringVar(&lasts, "for", "", "How long the drain lasts, at most 72h. Required.")
	c.Flags.StringVar(&o.Reason, "reason", "", "Text that \"consul drain list\" shows.")
	dry := c.Flags.Bool("dry-run", false, "Show the effects and start nothing.")
	yes := c.Flags.Bool("yes", false, "Do not ask before a drain that takes no instance out.")
	waiter, users, asJSON := await.NewOptional(c), lookupscmd.NewFlag(c), c.JSONFormat()
	c.Exclusive("node", "zone")
	c.Exclusive("node", "node-meta")
	c.Narrowing("zone", "node", "datacenter", "service", "for")
	c.NonEmpty("zone", "node", "datacenter", "service")
	c.ForArgument = func(word string) string {
		word = shell.Word(word)
		return "A flag says what to drain, such as -node=" + word + ` or -zone=` + word + `. "consul drain -h" lists all flags and subcommands.`
	}
	return c.DoWithClient(func(client *api.Client) error {
		o.WholeDatacenter = o.Zone == "" && o.Node == "" && len(o.NodeMeta) == 0
		if err := check(&o, dc, lasts); err != nil {
			return command.Failure("Error! %s", err)
		}
		body := order{DrainOrder: o, For: o.For.String(), DryRun: true}
		var preview catalog.DrainPreview
		if _, err := client.Raw().Write("/v1/drain", body, &preview, &api.WriteOptions{Datacenter: dc}); err != nil {
			return command.Failure("Error starting the drain: %s", explained(err))
		}
		if !*asJSON {
			showPreview(c, o.At(time.Now()), &preview)
		}
		warnOfStranded(c, &preview)
		switch {
		case *dry && *asJSON:
			return c.JSON(result{Preview: &preview, Lookups: users.Ask(preview.Datacenter, namesIn(&preview))}, "    ")
		case *dry:
			users.Show(preview.Datacenter, namesIn(&preview))
			c.Say("This was a dry run. No drain was started.")
			return nil
		case preview.Affected == 0 && !*yes && c.Interactive() && !c.Confirm("The drain takes no healthy instance out. Start it anyway?"):
			return command.Exit(1)
		}
		if err := waiter.Check(client, arrival.DrainPath+"none", dc); err != nil {
			return err
		}
		body.DryRun = false
		var d catalog.Drain
		if _, err := client.Raw().Write("/v1/drain", body, &d, &api.WriteOptions{Datacenter: dc}); err != nil {
			return command.Failure("Error starting the drain: %s", err)
		}
		if !*asJSON {
			c.Say("Programs that read port 8500 do not follow a drain: see docs/guides/proxies.md.")
			c.Say("Drain %s has started, and ends at %s.", d.ID, d.Until.UTC().Format(time.RFC3339))
		}
		switch out := (result{Preview: &preview, Drain: &d}); {
		case waiter.Wanted:
			return wait(c, waiter, client, dc, out, *asJSON)
		case *asJSON:
			return c.JSON(out, "    ")
		}
		return nil
	})
}

// explained replaces a 404 with command.ErrNoRoute. It returns other errors unchanged.
func explained(err error) error {
	if command.HTTPStatus(err) == http.StatusNotFound {
		return command.ErrNoRoute
	}
	return err
}

// check validates the flags and sets o.For. Draining a whole datacenter requires an explicit -datacenter flag.
func check(o *catalog.DrainOrder, dc, lasts string) (err error) {
	if o.WholeDatacenter && dc == "" {
		return errors.New("nothing is selected: give -zone, -node, -node-meta, or -datacenter for a whole datacenter")
	}
	if lasts == "" {
		return errors.New("-for is missing: a drain must end, so give a duration such as -for=2h")
	}
	if o.For, err = command.ParseDuration(lasts); err != nil || o.For <= 0 {
		return fmt.Errorf("-for is %.40q: give a positive duration in d, h, m or s, such as 90m or 1d", lasts)
	}
	return o.Validate()
}

func showPreview(c *command.Command, d *catalog.Drain, p *catalog.DrainPreview) {
	c.Say("Draining %s (%s) affects %s.", d.Selection(), p.Datacenter, services(p.Affected))
	if len(p.Services) > 0 {
		rows := [][]string{{"Service", "Keeps", "Loses", "Traffic"}}
		for _, e := range p.Services {
			rows = append(rows, []string{e.Service, strconv.Itoa(e.Keeps), strconv.Itoa(e.Loses), traffic(e)})
		}
		c.Table(rows)
	}
	if more := p.Affected - len(p.Services); more > 0 {
		c.Say("Not shown: %s, because the list is limited or the token lacks service:read.", services(more))
	}
	if p.Nowhere > 0 {
		c.Say("Nowhere to go: %s. The drained instances stay in those answers.", services(p.Nowhere))
	}
	if p.Unknown > 0 {
		c.Say("Unknown: %s, whose targets could not be looked up. \"consul explain\" shows them.", services(p.Unknown))
	}
}

func namesIn(p *catalog.DrainPreview) (names []string) {
	for _, e := range p.Services {
		names = append(names, e.Service)
	}
	return names
}

func warnOfStranded(c *command.Command, p *catalog.DrainPreview) {
	for _, name := range p.StrandedNames {
		c.Fail("Warning: %s", arrival.StrandedNote(name))
	}
	if more := p.Stranded - len(p.StrandedNames); more > 0 {
		c.Fail("Warning: further names have only drained instances, but the list is limited or the token may not read them: %d", more)
	}
}

func traffic(e catalog.DrainEffect) string {
	switch e.Outcome {
	case catalog.DrainMoves:
		return "moves to " + strings.Join(e.MovesTo, ", ")
	case catalog.DrainPartly:
		return "moves in part to " + strings.Join(e.MovesTo, ", ")
	case catalog.DrainNowhere:
		return "has nowhere to go"
	}
	return string(e.Outcome)
}

func services(n int) string {
	if n == 1 {
		return "1 service"
	}
	return fmt.Sprintf("%d services", n)
}
