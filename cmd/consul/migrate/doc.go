// Package migrate implements "consul migrate", which moves data and agents over from a Consul cluster.
package migrate

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{"migrate": migrateCommand, "migrate agent": agentCommand}
}
