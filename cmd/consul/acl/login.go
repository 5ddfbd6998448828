package acl

import (
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
)

const defaultCallback = "localhost:8550"

func loginCommand(a *command.App) *command.Command {
	c := a.New("consul login -method NAME -token-sink-file FILE [options]", "Logs in with an auth method",
		`Exchanges a bearer token, such as a JWT, for an ACL token, and writes the ACL
token's secret to a file. With -type=oidc, you log in with a browser instead.

    $ consul login -type=oidc -method company -token-sink-file consul.token
    $ consul login -method ci -bearer-token-file jwt -token-sink-file consul.token
    $ consul acl token read -self -token-file consul.token
    $ consul logout -token-file consul.token`).WithClient(true)
	method := c.Flags.String("method", "", "Name of the auth method.")
	bearer := c.Flags.String("bearer-token-file", "", "File with the bearer token, such as a JWT.")
	sink := c.Flags.String("token-sink-file", "", "File that the secret of the ACL token is written to.")
	kind := c.Flags.String("type", "", "Type of the auth method. Only oidc must be given.")
	listen := c.Flags.String("oidc-callback-listen-addr", defaultCallback, "With -type=oidc, the loopback address to which the browser returns.")
	var meta command.List
	c.Flags.Var(&meta, "meta", "KEY=VALUE that is added to the description of the token. May be given more than once.")
	return c.DoWithClient(func(client *api.Client) error {
		inBrowser := *kind == "oidc"
		switch {
		case *method == "":
			return c.UsageError("Missing required '-method' flag")
		case *kind != "" && *kind != "jwt" && *kind != "kubernetes" && !inBrowser:
			return command.Failure("Logging in by %q is not part of this version: use a method of type jwt, kubernetes or oidc", *kind)
		case *sink == "":
			return c.UsageError("Missing required '-token-sink-file' flag")
		case inBrowser && *bearer != "":
			return c.UsageError("-bearer-token-file cannot be used with -type=oidc")
		case !inBrowser && *listen != defaultCallback:
			return c.UsageError("-oidc-callback-listen-addr can only be used with -type=oidc")
		case !inBrowser && *bearer == "":
			return c.UsageError("Missing required '-bearer-token-file' flag; to log in with a browser, add -type=oidc")
		}
		in := &api.ACLLoginParams{AuthMethod: *method, Meta: map[string]string{}}
		for _, m := range meta {
			key, value, ok := strings.Cut(m, "=")
			if !ok || key == "" {
				return command.Failure("Malformed -meta argument: %q: want KEY=VALUE", m)
			}
			in.Meta[key] = value
		}
		if inBrowser {
			t, err := loginInBrowser(c, client, in, *listen)
			if err = saveLogin(c, client, t, err, *sink); err == nil {
				c.Say("You are logged in. The token is in %s.", *sink)
			}
			return err
		}
		text, err := hclconf.ReadFile(*bearer)
		if err != nil {
			return err
		}
		if in.BearerToken = strings.TrimSpace(string(text)); in.BearerToken == "" {
			return command.Failure("No bearer token found in %s: write the JWT or the service account token into that file", *bearer)
		}
		t, _, err := client.ACL().Login(in, c.Write())
		return saveLogin(c, client, t, err, *sink)
	})
}

// saveLogin writes the token of a login to a file, or returns the login's failure. It deletes a token that it cannot write.
func saveLogin(c *command.Command, client *api.Client, t *api.ACLToken, failure error, sink string) error {
	if failure != nil {
		return command.Failure("Error logging in: %v", failure)
	}
	err := durable.WriteFile(sink, []byte(t.SecretID))
	if err == nil {
		return nil
	}
	own := c.Write()
	own.Token = t.SecretID
	if _, kept := client.ACL().Logout(own); kept != nil {
		return command.Failure("Error writing token to file sink: %v; the token %s stays valid until it is deleted or expires: %v", err, t.AccessorID, kept)
	}
	return command.Failure("Error writing token to file sink: %v; the token was deleted, so log in again", err)
}

func logoutCommand(a *command.App) *command.Command {
	c := a.New("consul logout [options]", "Deletes a token that a login created",
		`Deletes the token that the command itself uses, if "consul login" created it.

    $ consul logout -token-file consul.token`).WithClient(true)
	return c.DoWithClient(func(client *api.Client) error {
		if _, err := client.ACL().Logout(c.Write()); err != nil {
			return command.Failure("Error destroying token: %v", err)
		}
		return nil
	})
}

// agentTokens maps the names of the agent's own tokens to the calls that set them.
func agentTokens(agent *api.Agent) map[string]func(string, *api.WriteOptions) (*api.WriteMeta, error) {
	return map[string]func(string, *api.WriteOptions) (*api.WriteMeta, error){
		"default": agent.UpdateDefaultACLToken, "agent": agent.UpdateAgentACLToken,
		"recovery": agent.UpdateAgentRecoveryACLToken, "master": agent.UpdateAgentRecoveryACLToken,
		"replication": agent.UpdateReplicationACLToken, "dns": agent.UpdateDNSToken,
		"config_file_service_registration": agent.UpdateConfigFileRegistrationToken,
	}
}

func setAgentToken(a *command.App) *command.Command {
	c := a.New("consul acl set-agent-token [options] KIND SECRET", "Sets one of the agent's own tokens",
		`Sets a token that the agent uses for its own requests. The token survives a restart.
A later change of its key in acl.tokens replaces it.

KIND is one of:
    default      for requests without a token
    agent        for the agent's registration of its node and its coordinates
    recovery     accepted by this agent while no server can be reached
    replication  for replication from the primary datacenter
    dns          for DNS queries
    config_file_service_registration
                 for services and checks in configuration files without a token

    $ consul acl set-agent-token agent c4d0f8df-3aba-4ab6-a7a0-35b760dc29a1`).WithClient(true)
	c.Do = func(args []string) error {
		const kindAndSecret = 2
		if len(args) != kindAndSecret {
			return c.UsageError(fmt.Sprintf("Expected %d arguments (KIND and SECRET), got %d", kindAndSecret, len(args)))
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		set := agentTokens(client.Agent())[args[0]]
		if set == nil {
			return c.UsageError(fmt.Sprintf("Unknown token type %q", args[0]))
		}
		if _, err := set(args[1], c.Write()); err != nil {
			return command.Failure("Failed to set ACL token %q: %v", args[0], err)
		}
		c.Say("ACL token %q set successfully", args[0])
		return nil
	}
	return c
}
