package machines

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/model/extcheck"
	"consul.internal/model/trust"
)

// noSuchToken is the start of the reply for an unknown accessor ID. That reply has the same status as a refusal.
const noSuchToken = "token does not exist"

// allowance is a change to what a machine may register.
type allowance struct {
	services, externals command.List
	remove              bool
}

func allowCommand(a *command.App) *command.Command {
	c := a.New("consul allow [options] NODE", "Lets an enrolled machine register more services",
		`Changes which services a machine may register: from its files, for its containers, and
with sudo. A checker may also run the checks of external services with these names. The
command prints the resulting list, and without options it changes nothing. It needs
acl:write and operator:read.

    $ sudo consul allow -service=cache web-1
    $ sudo consul allow -datacenter=ams -remove -service=cache db-1`).WithClient(true)
	var change allowance
	c.Flags.Var(&change.services, "service", "A service that the machine may register. May be repeated.")
	c.Flags.Var(&change.externals, "external", "ID of an external service whose node the machine may write, "+
		"in order to ping or register it. May be repeated.")
	c.Flags.BoolVar(&change.remove, "remove", false, "Take these rights back.")
	c.Requires("remove", "service", "external")
	c.Narrowing("datacenter")
	c.NonEmpty("datacenter")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError("The name of one machine must be specified.")
		}
		if err := change.validate(); err != nil {
			return command.Failure("Error: %s", err)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		m, token, err := agentToken(c, client, args[0])
		if err != nil {
			return err
		}
		if len(change.services)+len(change.externals) > 0 {
			change.apply(c, m, token)
			token.SecretID = "" // a new root may replace it meanwhile
			if token, _, err = client.ACL().TokenUpdate(token, c.Write()); err != nil {
				return failure("changing the token of "+m.Name, err)
			}
		}
		sayAllowed(c, m, token)
		if change.remove {
			warnOfInstances(c, client, m, change.services)
		}
		return nil
	}
	return c
}

func (a *allowance) validate() error {
	for _, name := range slices.Concat(a.services, a.externals) {
		if err := trust.CheckServices([]string{name}); err != nil {
			return err
		}
	}
	return nil
}

// agentToken returns a machine of the command's datacenter, and its agent's token. A branch writes the records of its own servers, and
// could name any token there. The token must therefore be local to the queried datacenter, and belong to that machine.
func agentToken(c *command.Command, client *api.Client, name string) (*trust.Machine, *api.ACLToken, error) {
	all, err := list[trust.Machine](c, client, trust.KindMachines)
	if err != nil {
		return nil, nil, err
	}
	hint := `see "consul machines", or give its -datacenter`
	for _, m := range all {
		if !strings.EqualFold(m.Name, name) {
			continue
		}
		t, _, err := client.ACL().TokenRead(m.Accessors.Agent, c.Query())
		if status, _ := errors.AsType[api.StatusError](err); err != nil && !strings.HasPrefix(status.Body, noSuchToken) {
			return nil, nil, failure("reading the token of "+m.Name, err)
		}
		own := api.ACLNodeIdentity{NodeName: m.Name, Datacenter: m.Site.Datacenter}
		if t != nil && t.Local && slices.ContainsFunc(t.NodeIdentities, isNode(own)) {
			return &m, t, nil
		}
		hint = "if you mean the machine in " + m.Site.Datacenter + ", give -datacenter=" + shell.Word(m.Site.Datacenter)
	}
	return nil, nil, command.Failure("Error: this datacenter has no enrolled machine %q: %s", name, hint)
}

func isNode(want api.ACLNodeIdentity) func(*api.ACLNodeIdentity) bool {
	return func(n *api.ACLNodeIdentity) bool { return *n == want }
}

func (a *allowance) apply(c *command.Command, m *trust.Machine, t *api.ACLToken) {
	for _, name := range a.services {
		named := func(s *api.ACLServiceIdentity) bool { return s.ServiceName == name }
		if a.remove && !slices.ContainsFunc(t.ServiceIdentities, named) {
			c.Fail("Warning: the service %s was not on the list of %s.", name, m.Name)
		}
		t.ServiceIdentities = slices.DeleteFunc(t.ServiceIdentities, named)
		if !a.remove {
			t.ServiceIdentities = append(t.ServiceIdentities, &api.ACLServiceIdentity{ServiceName: name})
		}
	}
	for _, id := range a.externals {
		node := api.ACLNodeIdentity{NodeName: extcheck.NodePrefix + id, Datacenter: m.Site.Datacenter}
		if node.NodeName == m.Name {
			continue // the machine always writes its own node
		}
		t.NodeIdentities = slices.DeleteFunc(t.NodeIdentities, isNode(node))
		if !a.remove {
			t.NodeIdentities = append(t.NodeIdentities, &node)
		}
	}
}

func sayAllowed(c *command.Command, m *trust.Machine, t *api.ACLToken) {
	var services, nodes []string
	for _, s := range t.ServiceIdentities {
		services = append(services, s.ServiceName)
	}
	for _, n := range t.NodeIdentities {
		if n.NodeName != m.Name {
			nodes = append(nodes, n.NodeName)
		}
	}
	slices.Sort(services)
	slices.Sort(nodes)
	c.Say("Services that %s may register: %s", m.Name, cmp.Or(strings.Join(services, ", "), "none"))
	if len(nodes) > 0 {
		c.Say("Other nodes that it may write: %s", strings.Join(nodes, ", "))
	}
	if len(t.Policies)+len(t.Roles)+len(t.TemplatedPolicies) > 0 {
		c.Say(`Its token also has policies or roles: see "consul acl token read -datacenter=%s -accessor-id=%s".`,
			shell.Word(m.Site.Datacenter), shell.Word(t.AccessorID))
	}
}

// warnOfInstances lists the service instances that a machine registered while it was allowed to.
func warnOfInstances(c *command.Command, client *api.Client, m *trust.Machine, services []string) {
	node, _, err := client.Catalog().NodeServiceList(m.Name, c.Query())
	if err != nil {
		c.Fail("Warning: could not look for remaining instances on %s: %s", m.Name, err)
		return
	}
	if node == nil {
		return
	}
	for _, s := range node.Services {
		if slices.Contains(services, s.Service) {
			c.Fail("Warning: the instance %s stays registered until you remove it on %s.", s.ID, m.Name)
		}
	}
}
