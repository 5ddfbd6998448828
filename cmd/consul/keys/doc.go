// Package keys implements the commands for the key-value store, locks, events, watches and
// remote execution.
package keys

import "consul.internal/cmd/consul/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"event":     eventCommand,
		"exec":      execCommand,
		"kv":        kvCommand,
		"kv delete": kvDeleteCommand,
		"kv export": kvExportCommand,
		"kv get":    kvGetCommand,
		"kv import": kvImportCommand,
		"kv put":    kvPutCommand,
		"lock":      lockCommand,
		"watch":     watchCommand,
	}
}
