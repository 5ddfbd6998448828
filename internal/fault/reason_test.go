package fault_test

import (
	"errors"
	"fmt"
	"testing"

	"consul.internal/internal/fault"
)

// TestFromPeer checks that a reason counts whatever the text says, and that the texts of release 0.4.0 get their reasons.
func TestFromPeer(t *testing.T) {
	for _, tt := range []struct {
		kind       fault.Kind
		text       string
		sent, want fault.Reason
	}{
		{fault.Denied, "new words", fault.UnknownToken, fault.UnknownToken},
		{fault.Denied, "ACL not found", "of-a-later-release", "of-a-later-release"},
		{fault.Denied, "ACL not found", "", fault.UnknownToken},
		{fault.Denied, "the token with AccessorID 'a' is blocked in datacenter dc1: ACL not found", "", fault.BlockedToken},
		{fault.Denied, "token does not exist: ACL not found", "", fault.UnknownAccessor},
		{
			fault.Denied, "ACL system must be bootstrapped before making any requests that require authorization: ACL not found",
			"", fault.NotBootstrapped,
		},
		{
			fault.Denied, "Permission denied: the agent cannot check the token, because no server that knows it answers, and " +
				"acl.down_policy does not grant 'node:write'", "", fault.DownPolicy,
		},
		{fault.Denied, "rpc error making call: Permission denied: anonymous token lacks permission 'key:read'", "", fault.MissingPermission},
		{fault.Denied, "Permission denied: the operation needs a global token", "", fault.MissingPermission},
		{fault.Denied, "Permission denied: ams is a branch, which manages only its own machines", "", fault.MissingPermission},
		{fault.Denied, "Permission denied: ams is a branch, which has only local tokens", "", ""},
		{fault.Unknown, "No cluster leader; the change may or may not have happened: EOF", "", fault.UnconfirmedWrite},
		{"", "the write may or may not have happened, so read the data before repeating it: EOF", "", fault.UnconfirmedWrite},
		{fault.NoLeader, "No cluster leader", "", ""},
		{fault.NotFound, "Query not found", "", fault.UnknownQuery},
		{fault.NotFound, "ACL not found", "", ""},
		{fault.Denied, "Permission denied", "", ""},
		{"", "Query not found", "", ""},
	} {
		err := fault.FromPeer(tt.kind, tt.sent, tt.text)
		if fault.Of(err) != tt.kind || fault.ReasonOf(err) != tt.want || err.Error() != tt.text {
			t.Errorf("FromPeer(%q, %q, %q) = %q of kind %q with reason %q, want the same text and kind with reason %q",
				tt.kind, tt.sent, tt.text, err, fault.Of(err), fault.ReasonOf(err), tt.want)
		}
		if got, want := errors.Is(fmt.Errorf("wrapped: %w", err), fault.UnknownToken), tt.want == fault.UnknownToken; got != want {
			t.Errorf("errors.Is(%q, UnknownToken) = %t, want %t", err, got, want)
		}
	}
}
