package image

import (
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/configs"
)

func TestArgs(t *testing.T) {
	for line, want := range map[string]string{
		"":                         "",
		"consul":                   "",
		"agent -dev":               "agent -dev",
		"consul agent -dev":        "agent -dev",
		"/bin/consul members":      "members",
		"-server -bootstrap":       "agent -server -bootstrap",
		"--retry-join a":           "agent --retry-join a",
		"-data-dir=/tmp/consul":    "agent -data-dir=/tmp/consul",
		"consul -dev":              "agent -dev",
		"consul --version":         "--version",
		"-v":                       "-v",
		"-h":                       "-h",
		"kv put consul -something": "kv put consul -something",
	} {
		if got := strings.Join(Args(configs.Image{Dir: "/consul"}, strings.Fields(line)), " "); got != want {
			t.Errorf("Args(%q) = %q in the image, want %q", line, got, want)
		}
		if got := strings.Join(Args(configs.Image{}, strings.Fields(line)), " "); got != line {
			t.Errorf("Args(%q) = %q outside the image, want no change", line, got)
		}
	}
}

func TestAgentAddress(t *testing.T) {
	host := configs.Host{Interfaces: func() ([]configs.Interface, error) {
		return []configs.Interface{
			{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr("fd00::5"), netip.MustParseAddr("10.0.0.5")}},
			{Name: "eth1", Addrs: []netip.Addr{netip.MustParseAddr("fe80::1"), netip.MustParseAddr("fd01::5")}},
		}, nil
	}}
	for image, want := range map[configs.Image]string{
		{Dir: "/consul", ClientInterface: "eth0"}: "10.0.0.5:8500",
		{Dir: "/consul", ClientInterface: "eth1"}: "[fd01::5]:8500",
		{Dir: "/consul", ClientInterface: "eth2"}: "",
		{Dir: "/consul", BindInterface: "eth0"}:   "",
		{ClientInterface: "eth0"}:                 "",
	} {
		if got := AgentAddress(image, host); got != want {
			t.Errorf("AgentAddress(%+v) = %q, want %q", image, got, want)
		}
	}
}

const chown = "sudo chown -R 7:8 "

func TestCheckMounts(t *testing.T) {
	dirs := map[string]error{"/": syscall.EACCES, "/own": nil, "/foreign": syscall.EACCES, "/ro": syscall.EROFS}
	user := User{UID: 7, GID: 8, MayWrite: func(dir string) error {
		if err, exists := dirs[dir]; exists {
			return err
		}
		return syscall.ENOENT
	}}
	for dir, want := range map[string]string{
		"": "", "/own": "", "/own/new/data": "",
		"/foreign": "user 7 cannot write to /foreign", "/var/data": "user 7 cannot create /var/data", "/ro": "/ro is read-only",
	} {
		fits := func(got string) bool {
			return strings.Contains(got, want) && strings.Contains(got, chown) == (want != "")
		}
		data := &configs.Settings{Paths: configs.Paths{DataDir: dir}}
		if _, err := user.CheckMounts(data); !fits(fmt.Sprint(err)) || (err == nil) != (want == "") {
			t.Errorf("CheckMounts with the data in %q = %v, want %q", dir, err, want)
		}
		backups := new(configs.Settings)
		backups.Snapshots.Path, backups.Snapshots.Interval = dir, time.Hour
		if warnings, err := user.CheckMounts(backups); err != nil || !fits(strings.Join(warnings, "")) {
			t.Errorf("CheckMounts with the backups in %q = %q, %v, want the warning %q", dir, warnings, err, want)
		}
	}
}

func TestExplain(t *testing.T) {
	for err, want := range map[error]bool{
		fmt.Errorf("config: %w", &fs.PathError{Op: "open", Path: "/consul/config/a.hcl", Err: syscall.EACCES}): true,
		&fs.PathError{Op: "open", Path: "/a.hcl", Err: syscall.ENOENT}:                                         false,
		os.NewSyscallError("bind", syscall.EACCES):                                                             false,
		nil: false,
	} {
		if got := (User{UID: 7, GID: 8}).Explain(err); strings.Contains(fmt.Sprint(got), chown) != want {
			t.Errorf("Explain(%v) = %v, want a chown command: %t", err, got, want)
		}
	}
}
