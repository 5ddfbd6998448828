package configs

import (
	"os"
	"strings"
	"testing"
)

func TestFilesOfOtherSystems(t *testing.T) {
	write(t, map[string]string{
		"dir/a.hcl": `data_dir = "d"`, "dir/._a.hcl": "\x00\x05\x16\x07\x00\x02\x00\x00Mac OS X\xb0", "dir/b.json": "\xff\xfe\r\x00\n\x00",
	})
	if err := os.Symlink("alice@host.1234:5678", "dir/.#a.hcl"); err != nil {
		t.Fatal(err)
	}
	_, warnings := mustLoad(t, "-config-dir=dir")
	for _, want := range []string{
		"skipping file dir/._a.hcl, which is metadata of macOS", "skipping file dir/.#a.hcl, which is a lock", "dir/b.json: the file is empty",
	} {
		if got := strings.Join(warnings, "|"); !strings.Contains(got, want) {
			t.Errorf("warnings %s, want %s", got, want)
		}
	}
}

func TestEnvironmentFileIsExpected(t *testing.T) {
	write(t, map[string]string{"dir/a.hcl": `data_dir = "d"`, "dir/consul.env": "A=b"})
	if _, warnings := mustLoad(t, "-config-dir=dir"); strings.Contains(strings.Join(warnings, "|"), "consul.env") {
		t.Errorf("the unit's own file gets a warning: %q", warnings)
	}
}
