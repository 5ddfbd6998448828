package machines

import (
	"errors"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/rpc"
)

func revokeCommand(a *command.App) *command.Command {
	c := a.New("consul revoke [options] [NODE...]", "Locks out an enrolled machine or site",
		`Ends the certificate and the tokens of a machine, closes its connections, and replaces the
gossip keys that it had. The machine can only return with a new invitation. The command
needs acl:write and operator:write, and prints what the revocation cannot do.

It also cancels the invitation that the machine came by, because a thief may have found it
there. For client agents that are gone and were not stolen, use -keep-invitation.

    $ sudo consul revoke -datacenter=ams web-7
    $ sudo consul revoke -keep-invitation web-8 web-9
    $ sudo consul revoke -site=shop-12`).WithClient(true)
	var body struct {
		Node, Site       string
		KeepInvitationOf []string `json:",omitempty"`
	}
	keep := c.Flags.Bool("keep-invitation", false, "Revoke one or more client agents, and leave their invitations open for other machines.")
	c.Flags.StringVar(&body.Site, "site", "", "Revoke this datacenter or branch, with all its machines. This needs a global token.")
	c.Flags.Bool("yes", false, "Accepted as in other commands; this command never asks.")
	c.Narrowing("site", "datacenter")
	c.NonEmpty("datacenter")
	c.Do = func(args []string) error {
		switch {
		case *keep && (len(args) == 0 || body.Site != ""):
			return c.UsageError("-keep-invitation needs the names of client agents, and cannot be used with -site.")
		case *keep:
			body.KeepInvitationOf = args
		case len(args) > 1:
			return c.UsageError("Either the name of one machine or -site must be specified. Several names need -keep-invitation.")
		case (len(args) == 0) == (body.Site == ""):
			return c.UsageError("Either the name of one machine or -site must be specified.")
		default:
			body.Node = strings.Join(args, "")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		var out rpc.RevokeReply
		if _, err := client.Raw().Write("/v1/enrolment/revoke", body, &out, c.Write()); err != nil {
			if *keep {
				return revokeFailure("the client agents", err)
			}
			return revokeFailure(body.Node+body.Site, err)
		}
		switch {
		case *keep && len(out.Machines) == 1:
			c.Say("Machine %s is revoked. This has not cancelled its invitation.", out.Machines[0])
		case *keep:
			c.Say("%d machines are revoked. This has not cancelled their invitations.", len(out.Machines))
		case body.Site != "":
			c.Say("Site %s is revoked, with its client agents and its servers: %s.", body.Site, strings.Join(out.Machines, ", "))
		default:
			c.Say("Machine %s is revoked.", body.Node)
		}
		for _, id := range out.Cancelled {
			c.Say("Invitation %s is cancelled, because the machine came by it.", id)
		}
		for _, text := range out.Warnings {
			c.Fail("Warning: %s.", text)
		}
		return nil
	}
	return c
}

// revokeFailure explains an error. A revocation closes the machine's connections, so the reply can be lost if the command was sent
// through that machine.
func revokeFailure(name string, err error) error {
	if status, ok := errors.AsType[api.StatusError](err); ok && status.Code >= http.StatusInternalServerError && !command.IsUnknownDatacenter(err) {
		return command.Failure("Error revoking %s: %s\nThe revocation may have succeeded. "+
			"Repeat the command at another server; that is safe, and shows the result.", name, status.Body)
	}
	return failure("revoking "+name, err)
}
