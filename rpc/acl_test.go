package rpc_test

import (
	"testing"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/rpc"
)

// TestFromRemoteKeepsItsWireName checks that a server understands the flag of release 0.2.0.
// Without it, a local token would be valid in a remote datacenter.
func TestFromRemoteKeepsItsWireName(t *testing.T) {
	data, err := cbor.Marshal(map[string]bool{"Abroad": true})
	if err != nil {
		t.Fatal(err)
	}
	var in rpc.ACLResolveRequest
	if err := cbor.Unmarshal(data, &in); err != nil || !in.FromRemote {
		t.Errorf("decoded request = %+v, %v; want FromRemote", in, err)
	}
}
