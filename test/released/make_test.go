package released

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// releasedTargets are the targets of make that people's scripts may call.
const releasedTargets = `
	bench bench-compare bench-dns bench-federation bench-mesh bench-scale build check clean conformance cover demo discover
	docs fix fuzz help install install-discover interop interop-api interop-containers interop-dns interop-external
	interop-federation interop-haproxy interop-identity interop-keys interop-kubernetes interop-mesh interop-mesh-traefik
	interop-metrics interop-migration interop-nomad interop-prometheus interop-records interop-resolver interop-steering
	interop-traefik interop-ui interop-updates interop-vault kubernetes lint lint-all man packages race race-all run
	simulate test test-all test-backup test-cluster test-discover test-docs test-follow test-hostile test-identity
	test-kubernetes test-large test-long test-migrate test-packages test-upgrade torture torture-names uninstall
	vulnerabilities
	bench-enrol bench-table help-all interop-address interop-terraform release test-release test-restarts
	cross interop-ansible machine mutate test-arm test-machines test-portable test-registrations
	bench-proxies interop-oidc interop-proxies interop-site repository site stress test-old-disks test-plans test-repository`

// runMake runs make in the repository, without the flags of the make that runs this test.
func runMake(t *testing.T, args ...string) (string, error) {
	t.Helper()
	harness.Need(t, "make")
	// Opening the files makes the test cache depend on them.
	if _, err := os.Stat("../../Makefile"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.ReadDir("../../mk"); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"--no-print-directory", "-C", "../.."}, args...)...)
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestMakeTargets(t *testing.T) {
	if out, err := runMake(t, strings.Fields("-n "+releasedTargets)...); err != nil {
		t.Errorf("make -n with the released targets failed: %v\n%s", err, out)
	}
}

func TestMakeInteropName(t *testing.T) {
	want, err := runMake(t, "-n", "interop-dns")
	if err != nil {
		t.Fatalf("make -n interop-dns failed: %v\n%s", err, want)
	}
	if got, err := runMake(t, "-n", "interop", "NAME=dns"); err != nil || got != want {
		t.Errorf("NAME=dns: %v, got:\n%swant:\n%s", err, got, want)
	}
	if got, err := runMake(t, "-n", "interop", "NAME=dsn"); err == nil || !strings.Contains(got, " dns ") {
		t.Errorf("NAME=dsn: want an error that lists the names, got %v:\n%s", err, got)
	}
}

func TestMakeHelpFitsScreen(t *testing.T) {
	out, err := runMake(t, "help")
	if err != nil || strings.Count(out, "\n") > 24 {
		t.Errorf("want at most 24 lines, got %v:\n%s", err, out)
	}
	for line := range strings.SplitSeq(out, "\n") {
		if len(line) > 120 {
			t.Errorf("more than 120 columns: %s", line)
		}
	}
}
