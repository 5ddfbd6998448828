//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

const nsdConfig = `server:
  ip-address: %[1]s@%[2]d
  server-count: 1
  receive-buffer-size: %[3]d
  username: ""
  zonesdir: "%[4]s"
  xfrdir: "%[4]s"
  pidfile: "%[4]s/pid"
  xfrdfile: "%[4]s/xfrd"
  zonelistfile: "%[4]s/zonelist"
  logfile: "%[4]s/log"
  database: ""
  rrl-ratelimit: 0
  minimal-responses: yes
remote-control:
  control-enable: no
zone:
  name: consul.
  zonefile: zone
`

// An nsd is a running NSD with the same answers as the agents.
type nsd struct {
	address netip.AddrPort
	cmd     *exec.Cmd
}

func startNSD(workDir string, s setting) (*nsd, error) {
	n := &nsd{address: netip.MustParseAddrPort("127.0.0.9:5353")}
	dir, err := os.MkdirTemp(workDir, "nsd")
	if err != nil {
		return nil, err
	}
	buffer := 4 << 20 // as the agent asks for
	if s.secured {
		buffer = usualBuffer
	}
	zone := []byte("$TTL 0\n@ SOA ns hostmaster 1 3600 600 86400 0\n@ NS ns\nns A 127.0.0.9\n")
	for service := range services {
		for i := range perService {
			zone = fmt.Appendf(zone, "%s.service A %s\n", serviceName(service), nodeAddress(nodeOf(service, i)))
		}
	}
	config := filepath.Join(dir, "nsd.conf")
	err = errors.Join(
		os.WriteFile(filepath.Join(dir, "zone"), zone, 0o600),
		os.WriteFile(config, fmt.Appendf(nil, nsdConfig, n.address.Addr(), n.address.Port(), buffer, dir), 0o600))
	if err != nil {
		return nil, err
	}
	n.cmd = exec.Command("taskset", "-c", s.cores, "nsd", "-d", "-c", config)
	if err := n.cmd.Start(); err != nil {
		return nil, err
	}
	if err := retry(patience/4, func(context.Context) error { return askKnownNames(n.address, nil) }); err != nil {
		n.stop()
		return nil, fmt.Errorf("NSD does not answer; is it installed? %w", err)
	}
	return n, nil
}

// stop asks NSD to end, because it must also end its children.
func (n *nsd) stop() {
	_ = n.cmd.Process.Signal(syscall.SIGTERM) // The process may have ended.
	_ = n.cmd.Wait()
}
