package acl

// Names of the built-in policies.
const (
	ManagementName = "global-management"
	ReadOnlyName   = "builtin/global-read-only"
)

// builtinRules returns policy text that grants the given access level on every resource.
func builtinRules(a Access) string {
	text := ""
	for r := range resources {
		switch {
		case r == Intention: // part of the service rule
		case r == DNSZone: // the stored texts lack it; Policy.Parse adds the rule
		case r == Service && a == Write: // also sets the access to intentions
			text += "\nservice_prefix \"\" {\n\tpolicy = \"write\"\n\tintentions = \"write\"\n}"
		case r.named():
			text += ruleBlock(r.String()+"_prefix", "", a)
		default:
			text += "\n" + r.String() + " = \"" + a.String() + "\""
		}
	}
	return text[1:] + "\n"
}

// Builtin returns the built-in policies, which cannot be deleted.
func Builtin() []*Policy {
	all := []*Policy{
		{ID: ManagementID, Name: ManagementName, Rules: builtinRules(Write),
			Description: "A built-in policy that grants read and write access to all Consul features"},
		{ID: ReadOnlyID, Name: ReadOnlyName, Rules: builtinRules(Read),
			Description: "A built-in policy that grants read-only access to all Consul features"},
	}
	for _, p := range all {
		p.Seal()
	}
	return all
}

func IsBuiltin(id string) bool { return id == ManagementID || id == ReadOnlyID }

// Anonymous returns the initial anonymous token, which applies to requests without a token.
func Anonymous() *Token {
	t := &Token{AccessorID: AnonymousID, SecretID: AnonymousSecret, Description: "Anonymous Token"}
	t.Seal()
	return t
}
