package connect

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/hclconf"
)

func Commands() command.Set {
	return command.Set{
		"connect": func(a *command.App) *command.Command {
			return a.Parent("consul connect <subcommand> [options] [args]", "Operates the service mesh",
				"The mesh issues certificates that services use to prove their identity to each other.")
		},
		"connect ca": func(a *command.App) *command.Command {
			return a.Parent("consul connect ca <subcommand> [options] [args]",
				"Reads and changes the mesh's certificate authority", "Both subcommands need operator:write. See docs/guides/mesh.md.")
		},
		"connect ca get-config": getConfigCommand,
		"connect ca set-config": setConfigCommand,
	}
}

func getConfigCommand(a *command.App) *command.Command {
	c := a.New("consul connect ca get-config [options]", "Prints the configuration of the certificate authority",
		`Prints the configuration as JSON. Keys and tokens are shown as "hidden", which
tells set-config to keep the stored value.`).WithClient(true)
	c.Do = func([]string) error { // arguments are ignored, as in Consul
		client, err := c.Open()
		if err != nil {
			return err
		}
		config, _, err := client.Connect().CAGetConfig(c.Query())
		if err != nil {
			return command.Failure("Error querying CA configuration: %s", err)
		}
		return c.JSON(config, "\t")
	}
	return c
}

func setConfigCommand(a *command.App) *command.Command {
	c := a.New("consul connect ca set-config [options]", "Replaces the configuration of the certificate authority",
		`Replaces the whole configuration: omitted settings revert to their defaults.
Changing the provider, key, root certificate or RootGeneration rotates the root.

    $ consul connect ca set-config -config-file=ca.json`).WithClient(true)
	file := c.Flags.String("config-file", "", "JSON file with Provider and Config, as get-config prints it.")
	force := c.Flags.Bool("force-without-cross-signing", false,
		"Rotate without having the current root cross-sign the new one. Connections fail until both sides have the new one.")
	drop := c.Flags.Bool("drop-former-roots", false,
		"Rotate without cross-signing, and stop trusting all former roots at once, as after a theft. The file must rotate the root.")
	return c.DoWithClient(func(client *api.Client) error {
		if *file == "" {
			return command.Failure("The -config-file flag is required")
		}
		data, err := hclconf.ReadFile(*file)
		if err != nil {
			return command.Failure("Error reading config file: %s", err)
		}
		var config api.CAConfig
		dec := json.NewDecoder(bytes.NewReader(data))
		dec.DisallowUnknownFields() // a misspelled "Config" would reset everything, and might rotate the root
		if err := cmp.Or(hclconf.CheckJSON(*file, data), dec.Decode(&config)); err != nil {
			return command.Failure("Error parsing config file: %s", err)
		}
		// Ignore ForceWithoutCrossSigning in the file. get-config prints the value from the last change, which must not carry over
		// to the next rotation.
		config.ForceWithoutCrossSigning = *force
		body := struct {
			api.CAConfig
			DropFormerRoots bool `json:",omitempty"` // an agent that does not know this field refuses the request
		}{config, *drop}
		if _, err := client.Raw().Write("/v1/connect/ca/configuration", body, nil, c.Write()); err != nil {
			return command.Failure("Error setting CA configuration: %s", err)
		}
		c.Say("Configuration updated!")
		return nil
	})
}
