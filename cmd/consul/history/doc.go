// Package history implements "consul history" and "consul undo".
package history

import "consul.internal/cmd/consul/command"

func Commands() command.Set { return command.Set{"history": historyCommand, "undo": undoCommand} }
