// Package discover implements the service discovery commands: the catalog, local services
// and their maintenance, prepared queries, members, and round-trip times.
package discover

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"catalog":             catalogCommand,
		"catalog datacenters": catalogDatacentersCommand,
		"catalog nodes":       catalogNodesCommand,
		"catalog services":    catalogServicesCommand,
		"explain":             explainCommand,
		"info":                infoCommand,
		"maint":               maintCommand,
		"members":             membersCommand,
		"query":               queryCommand,
		"query create":        queryCreateCommand,
		"query delete":        queryDeleteCommand,
		"query execute":       queryExecuteCommand,
		"query list":          queryListCommand,
		"query read":          queryReadCommand,
		"query update":        queryUpdateCommand,
		"rtt":                 rttCommand,
		"services":            servicesCommand,
		"services deregister": servicesDeregisterCommand,
		"services register":   servicesRegisterCommand,
	}
}
