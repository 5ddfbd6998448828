package generic

import (
	"consul.internal/acl"
	"consul.internal/model/capability"
	"consul.internal/model/trust"
)

// Kinds returns the generic kinds of this release. CONTRIBUTING.md says how to add one. Kinds of objects that predate this package
// are not listed, because they keep their own log commands, RPCs and HTTP routes.
func Kinds() []Kind {
	return []Kind{
		{
			Name: trust.KindInvitations, Level: capability.Continuity, Local: true, Managed: true, Rights: acl.Operator,
			New: func() Value { return new(trust.Invitation) },
		},
		{
			Name: trust.KindMachines, Level: capability.Continuity, Local: true, Managed: true, Rights: acl.Operator,
			New: func() Value { return new(trust.Machine) },
		},
	}
}
