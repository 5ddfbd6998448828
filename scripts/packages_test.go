package scripts

import (
	"os/exec"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestRPMScripts runs the scripts of an upgrade with only the programs that every RPM system has, which excludes find.
func TestRPMScripts(t *testing.T) {
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		harness.Unavailable(t, "a mount namespace needs root: %v", err)
	}
	const upgrade = `mkdir "$1/bin"
		for p in sh getent install stat chgrp chown chmod realpath readlink timeout rm; do ln -s "$(command -v $p)" "$1/bin"; done
		for dir in /etc /run /var/lib; do mount -n -t tmpfs tmpfs $dir; done
		printf 'root:x:0:0:::\nconsul:x:990:990:::\n' >/etc/passwd
		printf 'root:x:0:\nconsul:x:990:\n' >/etc/group
		dir=/etc/consul.d file=/etc/consul.d/agent.hcl
		unpack() { mkdir -p $dir; chown 0:0 $dir; chmod 00750 $dir; rm -f $file; install -m 0640 /dev/null $file; }
		unpack
		eval "$2"
		PATH=$1/bin sh ../packaging/scripts/before-install-rpm.sh 2
		unpack
		PATH=$1/bin sh ../packaging/scripts/after-install.sh 2
		echo $(stat -c %u:%g:%a $dir $file) $(ls /run)`
	for change, want := range map[string]string{
		"true":                     "0:990:750 0:990:640",
		"rm -r $dir":               "0:990:750 0:990:640",
		"rm $file":                 "0:990:750 0:990:640",
		"ln -sf /etc/passwd $file": "0:990:750 0:990:640",
		"chown -R 990:7 $dir; chmod 2770 $dir; chmod 600 $file": "990:7:2770 990:7:600",
	} {
		out, err := exec.Command("unshare", "--mount", "sh", "-ec", upgrade, "-", t.TempDir(), change).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("an upgrade after %q left %q, %v; want %q", change, got, err, want)
		}
	}
}
