package agent

import "strings"

// nomadPrefix is the ID prefix of every service that Nomad registers for a job. Nomad also uses the prefix to recognize its
// services.
const nomadPrefix = "_nomad-task-"

// runByNomad reports whether e is a sidecar that Nomad runs as a task. The built-in proxy must not run such a sidecar: it would
// listen on the host network instead of in the allocation's network namespace, which would open the upstream ports to every local
// user.
func (c *Config) runByNomad(e *serviceEntry) bool {
	return c.NomadSidecars && e.sidecar != nil && e.from == fromAPI && strings.HasPrefix(e.base.ID, nomadPrefix)
}
