// Package move has the commands that move data and machines from a cluster of Consul to this one.
package move

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{"migrate": migrateCommand, "migrate agent": agentCommand}
}
