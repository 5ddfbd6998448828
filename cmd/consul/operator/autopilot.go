package operator

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func autopilotCommand(a *command.App) *command.Command {
	return a.Parent("consul operator autopilot <subcommand> [options]", "Manages autopilot",
		`Manages autopilot, which promotes new servers to voters and removes dead
ones.

    $ consul operator autopilot state`)
}

func autopilotGetCommand(a *command.App) *command.Command {
	c := a.New("consul operator autopilot get-config [options]", "Shows autopilot's configuration",
		"Shows the settings that control how the leader promotes new servers and removes dead ones.").WithClient(true).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		conf, err := client.Operator().AutopilotGetConfiguration(c.Query())
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error querying Autopilot configuration: %s", err))
		}
		c.Result(conf)
		c.Say("CleanupDeadServers = %v", conf.CleanupDeadServers)
		c.Say("LastContactThreshold = %v", conf.LastContactThreshold.String())
		c.Say("MaxTrailingLogs = %v", conf.MaxTrailingLogs)
		c.Say("MinQuorum = %v", conf.MinQuorum)
		c.Say("ServerStabilizationTime = %v", conf.ServerStabilizationTime.String())
		c.Say("RedundancyZoneTag = %q", conf.RedundancyZoneTag)
		c.Say("DisableUpgradeMigration = %v", conf.DisableUpgradeMigration)
		c.Say("UpgradeVersionTag = %q", conf.UpgradeVersionTag)
		return nil
	})
}

func autopilotSetCommand(a *command.App) *command.Command {
	c := a.New("consul operator autopilot set-config [options]", "Changes autopilot's configuration",
		"Updates only the settings given as flags.").WithClient(true)
	cleanup := c.Flags.Bool("cleanup-dead-servers", true, "Remove dead servers once new ones have replaced them (true or false).")
	contact := c.Flags.Duration("last-contact-threshold", 0,
		"How long a server can be out of contact with the leader and still count as healthy, such as 200ms.")
	trailing := c.Flags.Uint64("max-trailing-logs", 0, "Maximum number of log entries by which a healthy server may trail the leader.")
	quorum := c.Flags.Uint("min-quorum", 0, "Autopilot never shrinks the cluster below this number of servers.")
	stable := c.Flags.Duration("server-stabilization-time", 0,
		"How long a new server must be healthy before it becomes a voter, such as 10s.")
	migration := c.Flags.Bool("disable-upgrade-migration", false, "Accepted for compatibility; has no effect.")
	zone := c.Flags.String("redundancy-zone-tag", "", "Accepted for compatibility; has no effect.")
	upgrade := c.Flags.String("upgrade-version-tag", "", "Accepted for compatibility; has no effect.")
	return c.DoWithClient(func(client *api.Client) error {
		q := c.Query()
		q.AllowStale = false // this is a read-modify-write, so it needs current data
		conf, err := client.Operator().AutopilotGetConfiguration(q)
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error querying Autopilot configuration: %s", err))
		}
		c.Flags.Visit(func(f *flag.Flag) {
			switch f.Name {
			case "cleanup-dead-servers":
				conf.CleanupDeadServers = *cleanup
			case "last-contact-threshold":
				conf.LastContactThreshold = api.NewReadableDuration(*contact)
			case "max-trailing-logs":
				conf.MaxTrailingLogs = *trailing
			case "min-quorum":
				conf.MinQuorum = *quorum
			case "server-stabilization-time":
				conf.ServerStabilizationTime = api.NewReadableDuration(*stable)
			case "disable-upgrade-migration":
				conf.DisableUpgradeMigration = *migration
			case "redundancy-zone-tag":
				conf.RedundancyZoneTag = *zone
			case "upgrade-version-tag":
				conf.UpgradeVersionTag = *upgrade
			}
		})
		done, err := client.Operator().AutopilotCASConfiguration(conf, c.Write())
		if err != nil {
			return command.Failure("Error setting Autopilot configuration: %s", err)
		}
		if !done {
			return command.Failure("The Autopilot configuration was not updated, because another request changed it meanwhile; " +
				"repeat the command")
		}
		c.Say("Configuration updated!")
		return nil
	})
}

func autopilotStateCommand(a *command.App) *command.Command {
	c := a.New("consul operator autopilot state [options]", "Shows the health of the servers",
		"Shows which servers are healthy and which are voters, as the leader sees them, "+
			"and\nhow many may fail before the cluster does.").WithClient(true)
	format := c.Flags.String("format", "pretty", "Output format: pretty or json.")
	return c.DoWithClient(func(client *api.Client) error {
		if *format != "pretty" && *format != "json" {
			return command.Failure("Invalid format: %s, use pretty or json", *format)
		}
		state, err := client.Operator().AutopilotState(c.Query())
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error querying Autopilot state: %s", err))
		}
		defer c.WarnOfClusters(client)
		if *format == "json" {
			return c.JSON(state, "    ")
		}
		printAutopilot(c, state)
		return nil
	})
}

func printAutopilot(c *command.Command, s *api.AutopilotState) {
	line := func(indent int, key string, value any) {
		width := 29 // length of the longest key
		if indent > 0 {
			width = 16
		}
		c.Say("%s%-*s %v", strings.Repeat(" ", indent), width, key+":", value)
	}
	head := func(indent int, text string) { c.Say("%s%s", strings.Repeat(" ", indent), text) }
	line(0, "Healthy", s.Healthy)
	line(0, "Failure Tolerance", s.FailureTolerance)
	line(0, "Optimistic Failure Tolerance", s.OptimisticFailureTolerance)
	line(0, "Leader", s.Leader)
	head(0, "Voters:")
	for _, id := range s.Voters {
		head(3, id)
	}
	head(0, "Servers:")
	for _, id := range slices.Sorted(maps.Keys(s.Servers)) {
		x := s.Servers[id]
		head(3, id)
		line(6, "Name", x.Name)
		line(6, "Address", x.Address)
		line(6, "Version", x.Version)
		line(6, "Status", x.Status)
		line(6, "Node Type", x.NodeType)
		line(6, "Node Status", x.NodeStatus)
		line(6, "Healthy", x.Healthy)
		line(6, "Last Contact", x.LastContact.String())
		line(6, "Last Term", x.LastTerm)
		line(6, "Last Index", x.LastIndex)
		if !x.StableSince.IsZero() {
			line(6, "Stable Since", x.StableSince.Format(time.RFC3339))
		}
		if len(x.Meta) > 0 {
			head(6, "Meta")
			for _, k := range slices.Sorted(maps.Keys(x.Meta)) {
				c.Say("         %q: %q", k, x.Meta[k])
			}
		}
	}
}
