package fault

import (
	"slices"
	"strings"
)

// This file is the fallback for peers that send errors without a Reason, so that only the text identifies the cause. These are Consul,
// to which commands also talk, and agents of unsupported releases. The texts below are
// theirs, and must not follow a rewording of today's errors.

// oldPeerReason returns the reason for an error that arrived without one, or "". The kind is empty if an HTTP status hides it.
func oldPeerReason(kind Kind, text string) Reason {
	if kind == NotFound && text == "Query not found" {
		return UnknownQuery
	}
	if (kind == Unknown || kind == "") && strings.Contains(text, "may or may not have happened") {
		return UnconfirmedWrite
	}
	if kind != Denied {
		return ""
	}
	switch {
	case strings.Contains(text, "the agent cannot check the token, because no server that knows it answers"):
		return DownPolicy
	case reportsMissingPermission(text):
		return MissingPermission
	case text == "ACL not found":
		return UnknownToken
	case !strings.HasSuffix(text, ": ACL not found"):
		return ""
	case strings.Contains(text, "is blocked in datacenter"):
		return BlockedToken
	case strings.Contains(text, "token does not exist"):
		return UnknownAccessor
	case strings.Contains(text, "ACL system must be bootstrapped"):
		return NotBootstrapped
	}
	return ""
}

// reportsMissingPermission reports whether a refusal is due to a missing right. Consul also sends "lacks permission".
func reportsMissingPermission(text string) bool {
	has := func(part string) bool { return strings.Contains(text, part) }
	return has("Permission denied") &&
		slices.ContainsFunc([]string{"lacks permission", " needs ", "use a global token", "which only reads", "which manages only"}, has)
}
