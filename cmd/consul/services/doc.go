// Package services implements "consul services" and "maint".
package services

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"maint":               maintCommand,
		"services":            servicesCommand,
		"services deregister": servicesDeregisterCommand,
		"services register":   servicesRegisterCommand,
	}
}
