// Package query implements "consul query".
package query

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{
		"query":         queryCommand,
		"query create":  queryCreateCommand,
		"query delete":  queryDeleteCommand,
		"query execute": queryExecuteCommand,
		"query list":    queryListCommand,
		"query read":    queryReadCommand,
		"query update":  queryUpdateCommand,
	}
}
