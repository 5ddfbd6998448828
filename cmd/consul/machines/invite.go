package machines

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// order is the body of PUT /v1/enrolment/invite.
type order struct {
	Role                trust.Role
	Site, Node, TTL     string
	Services, Addresses command.List
	Uses                int
}

func inviteCommand(a *command.App) *command.Command {
	c := a.New("consul invite [options]", "Creates an invitation for a new machine",
		`Prints an invitation, which "consul enroll" asks for on the new machine. Without options,
it is good for one client agent within an hour. Treat it like a password. The command
needs acl:write and operator:write. For a new site, the token must also be global.

    $ sudo consul invite -service=web
    $ sudo consul invite -server
    $ sudo consul invite -new-datacenter=ams
    $ sudo consul invite -branch=shop-12 -address=hub.example.com:8300`).WithClient(true)
	var o order
	server := c.Flags.Bool("server", false, "Invite one more server.")
	datacenter := c.Flags.String("new-datacenter", "", "Invite the first server of a datacenter with this name.")
	branch := c.Flags.String("branch", "", "Invite the first server of a branch with this name. A branch only dials out, and is trusted less.")
	ttl := c.LongDuration("ttl", time.Hour, "How long the invitation is valid, such as 8h or 30d.")
	c.Flags.IntVar(&o.Uses, "uses", 1, "How many client agents may enrol with the invitation.")
	c.Flags.StringVar(&o.Node, "node", "", "The only node name that may enrol. Required if the node is already in the catalog.")
	c.Flags.Var(&o.Services, "service", "A service that the machine may register. May be repeated.")
	c.Flags.Var(&o.Addresses, "address", "HOST:PORT at which the machine reaches the server port, for example through NAT. "+
		"May be repeated. Default: the servers' addresses.")
	c.Exclusive("server", "new-datacenter", "branch")
	c.Exclusive("datacenter", "new-datacenter", "branch")
	c.NonEmpty("new-datacenter", "branch", "datacenter", "node")
	return c.DoWithClient(func(client *api.Client) error {
		o.TTL = ttl.String()
		switch {
		case o.Uses < 1 || *ttl <= 0:
			return command.Failure("Error: an invitation cannot be unlimited: give -uses and -ttl values above zero")
		case *server:
			o.Role = trust.Server
		case *datacenter != "":
			o.Role, o.Site = trust.NewDatacenter, *datacenter
		case *branch != "":
			o.Role, o.Site = trust.NewBranch, *branch
		}
		var out rpc.InviteReply
		if _, err := client.Raw().Write("/v1/enrolment/invite", o, &out, c.Write()); command.IsUnknownDatacenter(err) {
			return command.Failure("%s\nTo invite the first server of a new datacenter, use -new-datacenter=%s instead of -datacenter.",
				failure("creating the invitation", err), shell.Word(c.Flags.Lookup("datacenter").Value.String()))
		} else if err != nil {
			return failure("creating the invitation", err)
		}
		c.Fail("Invitation %s is for %s, and expires at %s.", out.ID, invited(&out.Invitation), out.Invitation.Expires.Format(time.RFC3339))
		c.Fail(`The machine must be able to reach %s. Run "sudo consul enroll" there, and paste the invitation.`,
			strings.Join(out.Servers, " or "))
		c.Fail("Open these ports in the firewalls first:")
		for _, line := range neededPorts(&out.Invitation, out.Servers, len(o.Addresses) > 0) {
			c.Fail("    %s", line)
		}
		c.ProtectOutput()
		c.Say("%s", out.Code)
		return nil
	})
}

// neededPorts lists the ports that an invited machine needs, as in docs/reference/ports-and-sizing.md. An enrolled machine uses the
// default ports, but the servers in the invitation may have another one. forwarded says that the operator has given their addresses,
// which only a branch goes on using after its enrolment.
func neededPorts(i *trust.Invitation, servers []string, forwarded bool) []string {
	port := "8300"
	if len(servers) > 0 && (!forwarded || i.Role == trust.NewBranch) {
		port = servers[0][strings.LastIndex(servers[0], ":")+1:]
	}
	const (
		lan    = "TCP and UDP 8301, in both directions, with all agents of its datacenter"
		wan    = "TCP and UDP 8302, in both directions, with the servers of all datacenters"
		rpcIn  = "TCP 8300 from the agents of its datacenter"
		remote = " and the servers of other datacenters"
	)
	to := "TCP " + port + " to the servers of "
	switch {
	case i.Role == trust.Client:
		return []string{to + "its datacenter", lan}
	case i.Role == trust.NewBranch:
		return []string{to + "the hub", rpcIn, lan}
	case i.Site.Branch:
		return []string{to + "its datacenter and of the hub", rpcIn, lan}
	}
	return []string{to + "all datacenters", rpcIn + remote, lan, wan}
}

func invited(i *trust.Invitation) string {
	who := map[trust.Role]string{
		trust.Client: "one client agent of", trust.Server: "one more server of",
		trust.NewDatacenter: "the first server of datacenter", trust.NewBranch: "the first server of branch",
	}[i.Role]
	if i.Uses > 1 {
		who = fmt.Sprintf("%d client agents of", i.Uses)
	}
	return who + " " + i.Site.Datacenter
}

func cancelCommand(a *command.App) *command.Command {
	c := a.New("consul invite cancel [options] ID", "Cancels an invitation",
		`Makes an invitation invalid. The machines that have used it stay enrolled. The command
needs acl:write and operator:write.`).WithClient(true)
	c.Narrowing("datacenter")
	c.Do = func(args []string) error {
		if len(args) != 1 || !regexp.MustCompile(`^[0-9a-f]+$`).MatchString(args[0]) { // the invitation itself must not get into a URL
			return c.UsageError(`The ID of one invitation must be specified; "consul invite list" shows them.`)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if _, err := client.Raw().Write("/v1/enrolment/cancel/"+args[0], nil, nil, c.Write()); err != nil {
			return failure("cancelling the invitation", err)
		}
		c.Say("Invitation %s is cancelled.", args[0])
		return nil
	}
	return c
}

// failure returns an error that shows the agent's own message.
func failure(doing string, err error) error {
	if status, _ := errors.AsType[api.StatusError](err); status.Body != "" {
		return command.Failure("Error %s: %s", doing, status.Body)
	}
	return command.Failure("Error %s: %s", doing, err)
}
