package checks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// systemdRunDir exists only if systemd is the init system; see sd_booted(3).
	systemdRunDir = "/run/systemd/system"
	// systemctlOutput is how many bytes of systemctl output are kept: enough for three properties
	// and an error message.
	systemctlOutput = 1024
)

// ErrNoServiceManager is returned for os_service checks on machines without systemd.
var ErrNoServiceManager = errors.New(
	"not implemented: os_service checks need systemd, which is not running on this machine; use another kind of check")

// Systemd configures how os_service checks query systemd. The zero value uses the defaults.
type Systemd struct {
	RunDir  string // directory that exists if systemd is running; "" means /run/systemd/system
	Command string // "" means systemctl
}

// Present reports whether systemd manages this machine.
func (s Systemd) Present() bool {
	info, err := os.Lstat(orDefault(s.RunDir, systemdRunDir))
	return err == nil && info.IsDir()
}

// Supports returns an error if this machine cannot run the check.
func (s Systemd) Supports(d *definition.Check) error {
	if d.Kind() == definition.OSServiceCheck && !s.Present() {
		return ErrNoServiceManager
	}
	return nil
}

// osServiceProbe returns a probe that reports passing while a unit is active, warning if its state
// is unknown, and critical otherwise, including while it is starting or stopping.
func osServiceProbe(d *definition.Check, s Systemd) probe {
	command := orDefault(s.Command, "systemctl")
	return func(ctx context.Context) (catalog.Status, string) {
		out := newTail(systemctlOutput)
		err := execute(ctx, out, command, "show", "--property=LoadState,ActiveState,SubState", "--", d.OSService)
		switch {
		case ctx.Err() != nil:
			return catalog.Warning, fmt.Sprintf("Service %q: systemd did not answer within the timeout", d.OSService)
		case err != nil:
			return catalog.Warning, fmt.Sprintf("Service %q: could not read its state: %v: %s", d.OSService, err, out)
		}
		return unitStatus(d.OSService, out.String())
	}
}

// unitStatus derives a check's status and output from the properties that systemctl printed.
func unitStatus(name, shown string) (catalog.Status, string) {
	var load, active, sub string
	for line := range strings.Lines(shown) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "LoadState":
			load = value
		case "ActiveState":
			active = value
		case "SubState":
			sub = value
		}
	}
	text := fmt.Sprintf("Service %q is %s (%s)", name, active, sub)
	switch {
	case active == "":
		return catalog.Warning, fmt.Sprintf("Service %q: unexpected output of systemctl: %s", name, shown)
	case load == "not-found" && active == "inactive":
		return catalog.Critical, fmt.Sprintf("Service %q does not exist in systemd", name)
	case active == "active", active == "reloading", active == "refreshing":
		return catalog.Passing, text
	case active == "inactive", active == "failed", active == "activating", active == "deactivating":
		return catalog.Critical, text // units that crash and restart repeatedly are also "activating"
	default:
		return catalog.Warning, text
	}
}
