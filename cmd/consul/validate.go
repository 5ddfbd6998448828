package main

import (
	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/daemon"
)

func validateCommand(a *command.App) *command.Command {
	c := a.New("consul validate [options] FILE_OR_DIRECTORY...", "Checks configuration files",
		"Checks configuration files and directories as the agent does when it starts,\nwithout starting it. "+
			"Errors are printed with file, line and column. "+
			"Problems that\ndepend on the machine, such as a missing file or address, are warnings.\nExit code 0: "+
			"the configuration is valid; 1: it is not.")
	quiet := c.Flags.Bool("quiet", false, "Print nothing if the configuration is valid.")
	format := c.Flags.String("config-format", "", "Parse every file as this format, whatever its extension: hcl or json.")
	c.Do = func(args []string) error {
		if len(args) == 0 {
			return command.Failure("Must specify at least one config file or directory")
		}
		settings, warnings, err := configs.Validate(args, *format, configs.SystemHost())
		if err == nil {
			var more []string
			more, err = daemon.CheckFiles(settings)
			warnings = append(warnings, more...)
		}
		if err != nil {
			return command.Failure("Config validation failed: %v", err)
		}
		for _, w := range warnings {
			c.Fail("%s", w)
		}
		if !*quiet {
			c.Say("Configuration is valid!")
		}
		return nil
	}
	return c
}
