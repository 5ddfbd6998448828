package acl

import "consul.internal/model/catalog"

// HidesSecretsOf reports whether c has secrets that the token may not see. Seeing them needs the right to write the check: service:write
// for the check of a service, and node:write for that of a node.
func (a *Authorizer) HidesSecretsOf(c *catalog.Check) bool {
	switch {
	case a.unguarded || !c.Definition.HasSecrets():
		return false
	case c.ServiceName != "":
		return !a.Allowed(Service, c.ServiceName, Write)
	}
	return !a.Allowed(Node, c.Node, Write)
}
