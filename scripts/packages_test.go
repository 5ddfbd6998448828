package scripts

import (
	"os/exec"
	"path/filepath"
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

// fakeSystemctl plays a machine on which consul.service and consul-address.service run. A process ends at the third look after its signal.
const fakeSystemctl = `#!/bin/sh
for unit; do :; done
case "$*" in
*MainPID*)
	[ ! -e "$DIR/$unit" ] || echo >>"$DIR/$unit"
	if [ "$(cat "$DIR/$unit" 2>/dev/null | wc -l)" -lt 3 ]; then echo "$AGENT"; else echo "$unit has ended" >>"$DIR/calls"; echo 0; fi ;;
*RestartKillSignal*) echo "$SIGNAL" ;;
is-active*) [ "$unit" = consul-address.service ] ;;
daemon-reload | list-units* | *consul-resolver.service) ;;
kill*) : >"$DIR/$unit"; echo "$*" >>"$DIR/calls" ;;
*) echo "$*" >>"$DIR/calls" ;;
esac
`

// TestUpgradeSendsRestartSignal checks that an upgrade stops no unit with SIGTERM, also where systemd lacks RestartKillSignal.
func TestUpgradeSendsRestartSignal(t *testing.T) {
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		harness.Unavailable(t, "a mount namespace needs root: %v", err)
	}
	const upgrade = `export DIR=$1 SIGNAL=$2 AGENT=$$
		mkdir "$DIR/bin"
		for p in sh cat wc cut sleep getent install stat chgrp chown chmod realpath readlink timeout rm; do ln -s "$(command -v $p)" "$DIR/bin"; done
		ln -s /bin/true "$DIR/bin/grep" # the running binary knows the signal
		install "$DIR/systemctl" "$DIR/bin"
		for dir in /etc /run /var/lib; do mount -n -t tmpfs tmpfs $dir; done
		printf 'root:x:0:0:::\nconsul:x:990:990:::\n' >/etc/passwd
		printf 'root:x:0:\nconsul:x:990:\n' >/etc/group
		mkdir -p /etc/consul.d /run/systemd/system
		[ ! -e /usr/bin/consul ] || mount -n --bind /bin/true /usr/bin/consul
		PATH=$DIR/bin sh ../packaging/scripts/after-install.sh 2 >/dev/null 2>&1
		cat "$DIR/calls"`
	for signal, steps := range map[string]string{
		"12": "try-restart UNIT\n",
		"":   "kill --kill-who=main --signal=SIGUSR2 UNIT\nUNIT has ended\nrestart UNIT\n",
	} {
		dir := t.TempDir()
		harness.Write(t, filepath.Join(dir, "systemctl"), fakeSystemctl)
		want := strings.ReplaceAll(steps, "UNIT", "consul.service") + strings.ReplaceAll(steps, "UNIT", "consul-address.service")
		out, err := exec.Command("unshare", "--mount", "sh", "-ec", upgrade, "-", dir, signal).CombinedOutput()
		if err != nil || string(out) != want {
			t.Errorf("an upgrade with RestartKillSignal=%s did %q, %v; want %q", signal, out, err, want)
		}
	}
}
