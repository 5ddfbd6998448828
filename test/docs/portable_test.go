//go:build portable

package docs

import (
	"os/exec"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestPortableRefusals also proves that make test-portable runs the code for other systems.
func TestPortableRefusals(t *testing.T) {
	if err := exec.Command("unshare", "-n", "-m", "true").Run(); err != nil {
		harness.Unavailable(t, "namespaces need root: %v", err)
	}
	// The empty directories protect this machine from a command that does not refuse.
	const isolated = `mount -t tmpfs none /etc && mount -t tmpfs none /run && exec "$@"`
	for _, line := range []string{"resolver on", "resolver off", "dns announce 192.0.2.53", "reload -pid=2147483647", "init"} {
		args := append([]string{"-n", "-m", "sh", "-c", isolated, "sh", harness.Binary(t)}, strings.Fields(line)...)
		out, err := exec.CommandContext(t.Context(), "unshare", args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "works only on Linux") || strings.Count(string(out), "\n") != 1 {
			t.Errorf("consul %s: got %v and %q, want a refusal in one line", line, err, out)
		}
	}
}
