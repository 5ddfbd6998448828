package daemon

import (
	"context"
	"net"
	"os"
	"strings"

	"consul.internal/agent/containers"
)

// openContainers starts watching the container engine, if container registration is enabled.
func (d *Daemon) openContainers(ctx context.Context) error {
	if !d.settings.Containers.Enabled {
		return nil
	}
	source := containers.New(d.settings.Containers,
		containers.Deps{Target: d.local.Containers(), Dial: new(net.Dialer).DialContext, Logger: d.log.Named("containers")})
	d.onClose("source of containers", source.Close)
	d.sources.Add("containers", source.Status)
	return source.Open(ctx)
}

// bootID returns the kernel's boot ID, which changes on every reboot, or "" if it is unavailable.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
