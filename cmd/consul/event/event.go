package event

import (
	"regexp"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// nodeFilter holds the -node, -service and -tag flags, which select nodes by regular expression.
type nodeFilter struct {
	node, service, tag string
}

func nodeFilterFlags(c *command.Command) *nodeFilter {
	s := &nodeFilter{}
	c.Flags.StringVar(&s.node, "node", "", "Only nodes whose name matches this regular expression.")
	c.Flags.StringVar(&s.service, "service", "", "Only nodes with a service whose name matches this regular expression.")
	c.Flags.StringVar(&s.tag, "tag", "", "Only nodes where the -service has a tag that matches this regular expression.")
	return s
}

// check validates the expressions.
func (s *nodeFilter) check() error {
	for _, x := range []struct{ name, text string }{{"node", s.node}, {"service", s.service}, {"tag", s.tag}} {
		if _, err := regexp.Compile(x.text); err != nil {
			return command.Failure("Failed to compile %s filter regexp: %s", x.name, err)
		}
	}
	if s.tag != "" && s.service == "" {
		return command.Failure("Cannot provide tag filter without service filter.")
	}
	return nil
}

func eventCommand(a *command.App) *command.Command {
	c := a.New("consul event [options] [payload]", "Fires an event",
		`Sends an event to all agents of a datacenter, or to those matching the given regular
expressions. Watches of type event react to it. Events are sent by gossip: delivery is
not guaranteed, and the payload must be short.

    $ consul event -name=deploy 1.4.2
    $ consul event -name=rotate -service=web -tag=canary`).WithClient(true)
	name := c.Flags.String("name", "", "Name of the event.")
	filter := nodeFilterFlags(c)
	c.Narrowing("node", "service", "tag", "datacenter")
	c.Do = func(args []string) error {
		if *name == "" {
			return c.UsageError("Event name must be specified")
		}
		if err := filter.check(); err != nil {
			return err
		}
		var payload []byte
		switch len(args) {
		case 0:
		case 1:
			payload = []byte(args[0])
		default:
			return c.UsageError("Too many command line arguments.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		id, _, err := client.Event().Fire(&api.UserEvent{
			Name: *name, Payload: payload, NodeFilter: filter.node, ServiceFilter: filter.service, TagFilter: filter.tag,
		}, c.Write())
		if err != nil {
			return command.Failure("Error firing event: %s", err)
		}
		c.Say("Event ID: %s", id)
		return nil
	}
	return c
}
