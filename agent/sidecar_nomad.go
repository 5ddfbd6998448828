package agent

import "strings"

// nomadPrefix begins the ID of every service that Nomad registers for a job. Nomad itself knows its services by it.
const nomadPrefix = "_nomad-task-"

// runByNomad reports whether e is a sidecar that Nomad runs as a task. The built-in proxy must leave it alone: its addresses
// are those of the allocation's network namespace, and on the machine its upstreams would be open to every local user.
func (c *Config) runByNomad(e *serviceEntry) bool {
	return c.NomadSidecars && e.sidecar != nil && e.from == fromAPI && strings.HasPrefix(e.base.ID, nomadPrefix)
}
