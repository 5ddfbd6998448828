// Package services implements "consul services" and "maint".
package services

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"maint":               maintCommand,
		"services":            servicesCommand,
		"services deregister": servicesDeregisterCommand,
		"services register":   servicesRegisterCommand,
	}
}
