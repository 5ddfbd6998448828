package agentunit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"consul.internal/configs"
	"consul.internal/test/harness"
)

func TestUnreadable(t *testing.T) {
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "only root can act as another user")
	}
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Chmod(filepath.Dir(dir), 0o755))
	must(os.Chmod(dir, 0o755))
	t.Chdir(dir)
	must(os.Mkdir("private", 0o700))
	for name, file := range map[string]struct {
		text string
		mode os.FileMode
	}{
		"agent.hcl":     {`data_dir = "d" tls { https { cert_file = "private/cert.pem" key_file = "key.pem" ca_file = "none.pem" } }`, 0o644},
		"web.hcl":       {`service { name = "web" }`, 0o600},
		"group.hcl":     {`service { name = "group" }`, 0o640},
		"notes.txt":     {"the agent skips this file", 0o600},
		"key.pem":       {"", 0o600},
		"private/a.hcl": {`service { name = "a" }`, 0o644}, "private/cert.pem": {"", 0o644},
	} {
		must(os.WriteFile(name, []byte(file.text), 0o600))
		must(os.Chmod(name, file.mode))
	}
	must(os.Chown("group.hcl", 0, 4712))
	must(os.Symlink("private/a.hcl", "link.hcl"))
	s, _, err := configs.Validate([]string{"."}, "", configs.SystemHost())
	must(err)

	var got []string
	for _, file := range (&User{UID: 4711, GID: 4711, Groups: []int{4712}}).Unreadable(s) {
		got = append(got, file.Path)
	}
	if want := []string{"private", "web.hcl", "key.pem"}; !slices.Equal(got, want) {
		t.Errorf("Unreadable = %q, want %q", got, want)
	}
	if _, err := os.ReadFile("web.hcl"); err != nil {
		t.Errorf("the caller has lost its rights: %v", err)
	}
}

func TestUserFollowsDropIns(t *testing.T) {
	u := fromProperties("LoadState=loaded\nUser=\nGroup=4711\nSupplementaryGroups=4712 4713\n")
	if u == nil || u.UID != 0 || u.GID != 4711 || fmt.Sprint(u.Groups[len(u.Groups)-2:]) != "[4712 4713]" {
		t.Errorf("got %+v, want root with the groups of the unit", u)
	}
	if u := fromProperties("LoadState=not-found\nUser=\n"); u != nil {
		t.Errorf("a missing unit has the user %+v", u)
	}
}
