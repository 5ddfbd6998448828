package fault

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file is the fallback for releases 0.3.0 and 0.4.0. They send errors without a Reason, and they drop the reason of an error
// that they forward, so only the text identifies the cause. The texts below are copies from those releases and must not follow a
// rewording of today's errors. Delete them when agents no longer work with 0.4.0, except for those that Consul sends too: commands
// also talk to Consul, which never sends a reason.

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

// OldPeerLacksOperation reports whether err says that an older server does not know the RPC method. The text says "stream" because
// servers treat every unknown call as a stream.
func OldPeerLacksOperation(err error, method string) bool {
	const text = "this server does not know the stream %q; it may run an older version than the caller"
	return errors.Is(err, NotFound) && err.Error() == fmt.Sprintf(text, method)
}

// OldPeerLacksConfigKind reports whether err says that an older server does not know the kind of a config entry.
func OldPeerLacksConfigKind(err error, kind string) bool {
	return err != nil && strings.HasSuffix(err.Error(), "invalid config entry kind: "+kind)
}

// OldPeerLacksIntentionOp reports whether err says that an older leader does not know an operation on intentions.
func OldPeerLacksIntentionOp(err error) bool {
	return err != nil && strings.Contains(err.Error(), "Invalid Intention operation")
}

// OldPeerLacksZoneUndo reports whether err is the reply of a 0.4.0 agent to /v1/undo/zone. That release takes the rest of the path
// for the ID of a change.
func OldPeerLacksZoneUndo(err error) bool {
	return err != nil && strings.Contains(err.Error(), "is not the ID of a change")
}
