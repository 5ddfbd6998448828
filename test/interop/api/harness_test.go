package api

import (
	"os/exec"
	"testing"

	"github.com/hashicorp/consul/sdk/testutil"
)

// TestHarness starts the agent with the official testutil package, as many projects do
// in their own tests.
func TestHarness(t *testing.T) {
	if _, err := exec.LookPath("consul"); err != nil {
		t.Fatal("make interop-api puts the binary into PATH")
	}
	s, err := testutil.NewTestServerConfigT(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Stop() }() // an interrupted server exits with status 1
	s.WaitForLeader(t)
	s.WaitForSerfCheck(t)
	s.SetKVString(t, "key", "value")
	if got := s.GetKVString(t, "key"); got != "value" {
		t.Errorf("got %q", got)
	}
	s.AddAddressableService(t, "web", testutil.HealthPassing, "127.0.0.1", 8080, nil)
}
