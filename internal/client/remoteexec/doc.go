// Package remoteexec implements the protocol between "consul exec" and agents. A job is stored
// in a key held by a session, and announced by an event. Each agent writes its acknowledgement,
// output and exit code under the same session's prefix. All these keys are deleted when the
// session ends.
//
// Agent runs the programs. It needs permission to write the job's keys, and remote execution
// must be enabled in the agent's configuration.
package remoteexec
