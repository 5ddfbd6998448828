package upgrade_test

import (
	"os"
	"path/filepath"
	"testing"

	"consul.internal/store"
	"consul.internal/test/harness"
)

// TestRollingUpgradeAfterUseOnFormerRelease founds a cluster with the package's file, and uses it only after a downgrade. Its data
// must stay when it becomes the first of three servers.
func TestRollingUpgradeAfterUseOnFormerRelease(t *testing.T) {
	former, newer := formerBinary(t), harness.Binary(t)
	packaged := harness.Good(filepath.Abs("../../configs/samples/consul.d/agent.hcl"))(t)
	addr, dir := harness.Loopback(t), t.TempDir()
	start := func(binary string, flags ...string) *harness.Agent {
		a := &harness.Agent{Binary: binary, Addr: addr, Dir: dir}
		a.Start(t, append(flags, "-config-file="+packaged, "-data-dir=data")...)
		a.AwaitLeader(t)
		return a
	}
	start(newer).Stop(t, os.Interrupt)
	if !store.IsUnused(filepath.Join(dir, "data")) {
		t.Fatal("the data of the first start are not marked as unused")
	}
	a := start(former)
	insistPut(t, a, "/v1/kv/key", "value")
	a.Stop(t, os.Interrupt)
	awaitText(t, start(newer, "-bootstrap-expect=3"), "/v1/kv/key?raw", "value")
}
