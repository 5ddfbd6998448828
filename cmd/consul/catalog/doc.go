// Package catalog implements "consul catalog".
package catalog

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"catalog":             catalogCommand,
		"catalog datacenters": catalogDatacentersCommand,
		"catalog nodes":       catalogNodesCommand,
		"catalog services":    catalogServicesCommand,
	}
}
