package main

import (
	"crypto/rand"
	"encoding/base64"
	"io"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi"
	"consul.internal/internal/shell"
)

// gossipKeyBytes is the length of a key for AES-256, the longest that gossip encryption
// accepts.
const gossipKeyBytes = 32

func reloadCommand(a *command.App) *command.Command {
	c := a.New("consul reload [options]", "Reloads the agent's configuration",
		"Makes the agent read its configuration files again and apply what can change\nwithout a restart. "+
			"Prints the keys that have changed, and those that need a restart.\nIf the files contain an error, "+
			"it is printed and nothing changes.").WithClient(false)
	pid := c.Flags.Int("pid", 0, "Reload the agent with this process ID, without HTTP and without a token, as \"systemctl reload\" does. "+
		"Needs root or the agent's user. The changed keys are in the agent's log.")
	c.Exclusive("pid", "http-addr")
	c.DoWithClient(func(client *api.Client) error {
		var result struct{ Changed, NeedRestart []string }
		client.AddHeader("Accept", "application/json")
		// An unwrapped io.EOF is an empty response from an agent of Consul. A wrapped io.EOF is a lost connection.
		if _, err := client.Raw().Write("/v1/agent/reload", nil, &result, nil); err != nil && err != io.EOF {
			return command.Failure("Error reloading the agent's configuration: %s", err)
		}
		c.Say("Configuration reload triggered")
		if len(result.Changed) > 0 {
			c.Say("Changed: %s", strings.Join(result.Changed, ", "))
		}
		if len(result.NeedRestart) > 0 {
			c.Say("Needs a restart of the agent: %s", strings.Join(result.NeedRestart, ", "))
		}
		return nil
	})
	overHTTP := c.Do
	c.Do = func(args []string) error {
		if *pid == 0 || len(args) > 0 {
			return overHTTP(args)
		}
		if err := reloadProcess(*pid); err != nil {
			return command.Failure("Error reloading the agent's configuration: %s", err)
		}
		c.Say("Configuration reload triggered")
		return nil
	}
	return c
}

func leaveCommand(a *command.App) *command.Command {
	c := a.New("consul leave [options]", "Makes the agent leave the cluster and stop",
		"Makes the agent leave gracefully: its services disappear from DNS and the catalog,\n"+
			"the other members list it as left rather than failed, and its process exits.\n\n"+
			"The package's unit stays enabled, so the agent joins again when the machine boots.").WithClient(false)
	c.ForArgument = func(word string) string {
		return "The command stops the agent that it talks to, so run it on that machine. " +
			`To remove a dead node, use "consul force-leave ` + shell.Args(word) + `".`
	}
	return c.DoWithClient(func(client *api.Client) error {
		var result httpapi.LeaveResult
		client.AddHeader("Accept", "application/json")
		if _, err := client.Raw().Write("/v1/agent/leave", nil, &result, nil); err != nil && err != io.EOF { // see reloadCommand
			return command.Failure("Error leaving the cluster: %s", err)
		}
		switch {
		case result.Stays != nil:
			sayStays(c, result)
			return nil
		case result.Unheard:
			c.Say("The agent has stopped, but no server heard that it left. Its services leave DNS when a\n" +
				"leader finds it silent. Its node stays in the catalog as critical for reconnect_timeout.")
		default:
			c.Say("Graceful leave complete")
		}
		if own := c.PackagedAgent(); own != nil {
			c.Say(`The agent joins again at the next boot, or with "sudo systemctl start consul". To retire this machine:
    sudo systemctl disable consul    # here
    sudo consul revoke -datacenter=%s %s    # on the machine with the management token
If other machines still need this machine's invitation, add -keep-invitation.`, shell.Word(own.Datacenter), shell.Args(own.Node))
		}
		return nil
	})
}

// sayStays explains the leave of a server that has found no other server to take over its data.
func sayStays(c *command.Command, result httpapi.LeaveResult) {
	if !result.Unheard {
		c.Say("Graceful leave complete")
	}
	c.Say("The server has stopped. It stays a member of %s, because other agents run there and no other server has taken over its data.\n"+
		"DNS keeps their last known answers until it runs again.", result.Stays.Datacenter)
	if result.Unheard {
		c.Say("Its own services stay in those answers, because no leader has removed them.")
	}
	if result.Stays.Federated {
		c.Say("To retire the whole site, stop its agents, and run this in another datacenter:\n    consul federation forget %s",
			shell.Args(result.Stays.Datacenter))
	}
}

func keygenCommand(a *command.App) *command.Command {
	c := a.New("consul keygen", "Generates a key for gossip encryption",
		"Prints a new random key for the encrypt setting of all agents.")
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		key := make([]byte, gossipKeyBytes)
		_, _ = rand.Read(key) // never fails, see crypto/rand
		c.ProtectOutput()
		c.Say("%s", base64.StdEncoding.EncodeToString(key))
		return nil
	}
	return c
}
