package keys

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
)

// npmPackage is the tested version of the npm package.
const npmPackage = "consul@2.0.1"

// TestNPMConsul uses keys, sessions, locks, transactions and watches through the npm
// package.
func TestNPMConsul(t *testing.T) {
	harness.Need(t, "node", "npm")
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "npm", "install", "--no-audit", "--no-fund", "--prefix", dir, npmPackage)
	if out, err := install.CombinedOutput(); err != nil {
		t.Skipf("SKIPPED: npm cannot install %s: %v\n%s", npmPackage, err, out)
	}
	script, err := os.ReadFile("testdata/npm.js")
	if err != nil {
		t.Fatal(err)
	}
	main := filepath.Join(dir, "main.js") // next to node_modules
	if err := os.WriteFile(main, script, 0o600); err != nil {
		t.Fatal(err)
	}
	addr, _ := agent(t)
	out, err := exec.CommandContext(t.Context(), "node", main, addr).CombinedOutput()
	if err != nil {
		t.Fatalf("the Node.js client failed: %v\n%s", err, out)
	}
	if string(out) != "done\n" {
		t.Errorf("output %q", out)
	}
}
