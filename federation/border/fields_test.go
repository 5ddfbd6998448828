package border

import (
	"testing"

	"consul.internal/rpc"
)

// TestBranchGetsNoSumOfCertificates checks the sums by which a branch verifies its config entries, which lack the certificates.
func TestBranchGetsNoSumOfCertificates(t *testing.T) {
	out := &rpc.ConfigEntriesReply{Copy: &rpc.CopyReply{Check: &rpc.CopyCheck{Sums: rpc.CopySums{Public: 1, Private: 2}}}}
	removeSecrets(out)
	if got, want := out.Copy.Check.Sums, (rpc.CopySums{Public: 1}); got != want {
		t.Errorf("removeSecrets leaves the sums %+v, want %+v", got, want)
	}
}
