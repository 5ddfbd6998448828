// Package setup implements "consul init" and "consul enroll".
//
// Both commands check the machine, obtain an identity, write the files and start the agent. The identity is the last file, so a
// machine that has one has all files. An interrupted run leaves its progress file, and the next run finishes the work.
package setup

import "consul.internal/cmd/consul/command"

func Commands() command.Set {
	return command.Set{"init": initCommand, "enroll": enrollCommand}
}
