package federation

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/promotion"
)

func federationPromoteCommand(a *command.App) *command.Command {
	c := a.New("consul federation promote [options]", "Makes this datacenter the primary",
		`Makes the agent's datacenter the primary, which stores ACLs and config entries for all.
No file is edited and no agent is restarted. The command first shows how old the copies
are and which datacenters will follow, and asks for confirmation.

If the primary answers, it hands over and nothing is lost. Otherwise its changes that
were never copied are lost; it saves them to a file if it returns.

With ACLs the datacenter needs enable_token_replication, and the token must be global
and have acl:write and operator:write. Keep that token until all datacenters follow.`).WithClient(true)
	dryRun := c.Flags.Bool("dry-run", false, "Only show what the promotion would do.")
	yes := c.Flags.Bool("yes", false, "Do not ask for confirmation.")
	force := c.Flags.Bool("force", false, "Promote although the primary answers and cannot hand over, or some of its objects were never copied.")
	c.Narrowing("datacenter")
	return c.DoWithClient(func(client *api.Client) error {
		promote := func(dryRun, handover bool) (out promotion.Outcome, err error) {
			in := struct{ DryRun, Force, Handover bool }{dryRun, *force, handover}
			if _, err := client.Raw().Write("/v1/operator/federation/promote", in, &out, c.Write()); err != nil {
				return out, command.Failure("Error promoting the datacenter: %s", err)
			}
			return out, nil
		}
		plan, err := promote(true, false)
		switch {
		case err != nil:
			return err
		case !plan.Needed:
			c.Say("Datacenter %s is the primary already.", plan.Datacenter)
			return nil
		}
		printPlan(c, &plan)
		switch {
		case *dryRun:
			c.Say("Dry run: nothing was changed.")
			return nil
		case !*yes && !c.Confirm(fmt.Sprintf("Make %s the primary?", plan.Datacenter)):
			return command.Failure("The promotion was not confirmed, and nothing was changed. In a script, use -yes.")
		}
		done, err := promote(false, plan.Handover)
		if err != nil {
			return err
		}
		printOutcome(c, &plan, &done)
		return nil
	})
}

func printPlan(c *command.Command, plan *promotion.Outcome) {
	switch {
	case plan.Former == plan.Datacenter:
		c.Say("Datacenter %s is the primary, but not all others follow it. The promotion is repeated with this token.", plan.Datacenter)
	case plan.Handover:
		c.Say("The primary %s answers. It hands over to %s, and nothing is lost.", plan.Former, plan.Datacenter)
	default:
		c.Say("The primary %s cannot hand over. Its changes that %s has not copied are lost.", plan.Former, plan.Datacenter)
	}
	if len(plan.Copies) > 0 {
		rows := [][]string{{"Copies", "Count", "Age"}}
		for _, k := range plan.Copies {
			rows = append(rows, []string{k.What, strconv.Itoa(k.Count), describeAge(&k.CopyAge)})
		}
		c.Say("")
		c.Table(rows)
	}
	if len(plan.Others) > 0 {
		rows := [][]string{{"Datacenter", "Age of its copies", "Follows"}}
		for _, f := range plan.Others {
			rows = append(rows, []string{f.Datacenter, describeAge(f.Copies), describeFollower(f)})
		}
		c.Say("")
		c.Table(rows)
	}
	c.Say("")
	for _, w := range plan.Warnings {
		c.Fail("Warning: %s", w)
	}
}

func printOutcome(c *command.Command, plan, done *promotion.Outcome) {
	for _, w := range done.Warnings {
		if !slices.Contains(plan.Warnings, w) {
			c.Fail("Warning: %s", w)
		}
	}
	if plan.Handover && !done.Handover {
		c.Fail("Warning: %s did not hand over. It saves its changes that were not copied to a file.", done.Former)
	}
	c.Say("Datacenter %s is the primary.", done.Datacenter)
	for _, f := range done.Others {
		switch {
		case !f.Answers:
			c.Say("%s does not answer. Keep the token until it has returned, follows, and has a replication token.", f.Datacenter)
		case !f.Follows:
			c.Fail("Warning: %s does not follow: %s; see docs/reference/federation.md", f.Datacenter, f.Reason)
		}
	}
}

func describeAge(a *promotion.CopyAge) string {
	switch {
	case a == nil:
		return "-"
	case a.AtLeast:
		return "more than " + a.Age.Truncate(time.Second).String()
	}
	return "at most " + (a.Age.Truncate(time.Second) + time.Second).String()
}

func describeFollower(f promotion.Follower) string {
	switch {
	case !f.Answers:
		return "when it answers again"
	case f.Follows:
		return "yes"
	}
	return "no: " + f.Reason
}
