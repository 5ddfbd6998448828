// Package kv implements "consul kv".
package kv

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"kv":        kvCommand,
		"kv delete": kvDeleteCommand,
		"kv export": kvExportCommand,
		"kv get":    kvGetCommand,
		"kv import": kvImportCommand,
		"kv put":    kvPutCommand,
	}
}
