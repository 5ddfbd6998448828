//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

const (
	caFile = "consul-agent-ca.pem"

	// The threshold keeps the idle cluster from saving a raft snapshot during the other cluster's trial.
	serverConfig = `
		server = true
		raft_snapshot_threshold = 100000000
		ui_config { enabled = true }`
)

// start launches the agents, and restores the catalog from a snapshot.
func (c *cluster) start(snapshot []byte) error {
	if err := c.startServers(); err != nil {
		return err
	}
	if _, err := c.administer(request{http.MethodPut, "/v1/snapshot", snapshot}); err != nil {
		return err
	}
	var err error
	if !c.plan.costs {
		binary := c.binary
		if c.plan.formerClient {
			binary = c.bench.former
		}
		c.client, err = c.launch(launch{name: "client", host: 11, binary: binary, certificate: "dc1-client",
			config: fmt.Sprintf("retry_join = [%q]", c.address(1))})
		if err != nil {
			return err
		}
	}
	if slices.ContainsFunc(c.plan.loads, func(l load) bool { return l.remote }) {
		if err := c.startRemote(); err != nil {
			return err
		}
	}
	if err := c.awaitReady(); err != nil {
		return err
	}
	if c.plan.secured {
		for _, a := range c.agents {
			if err := a.limitBuffers(); err != nil {
				return err
			}
		}
	}
	return nil
}

// startServers launches the servers of dc1, and waits for their leader.
func (c *cluster) startServers() error {
	var prefix []string
	if c.plan.quota {
		var err error
		if prefix, err = underQuota(cgroupOf(c.bench.workDir, c.side)); err != nil {
			return err
		}
	}
	for n := 1; n <= c.plan.servers; n++ {
		// The IDs are fixed, because the snapshot contains the first server's node.
		config := fmt.Sprintf("%s\nbootstrap_expect = %d\nnode_id = \"00000000-0000-4000-8000-%012d\"\n", serverConfig, c.plan.servers, n)
		if n > 1 {
			config += fmt.Sprintf("retry_join = [%q]", c.address(1))
		}
		a, err := c.launch(launch{name: fmt.Sprint("server", n), host: byte(n), binary: c.binary, certificate: "dc1-server",
			config: config, prefix: prefix})
		if err != nil {
			return err
		}
		c.servers = append(c.servers, a)
	}
	return retry(patience, c.findLeader)
}

// startRemote launches the server of dc2, and waits until it forwards the user's requests to dc1.
func (c *cluster) startRemote() (err error) {
	config := fmt.Sprintf("%s\nbootstrap_expect = 1\ndatacenter = \"dc2\"\nretry_join_wan = [%q]", serverConfig, c.address(1))
	c.remote, err = c.launch(launch{name: "remote", host: 21, binary: c.binary, certificate: "dc2-server", config: config})
	if err != nil {
		return err
	}
	user := c.admin(c.remote)
	user.token = c.token(userToken)
	return retry(patience, func(ctx context.Context) error {
		_, err := user.read(ctx, get("/v1/kv/"+smallKey+"?dc=dc1"))
		return err
	})
}

// A launch describes an agent to start.
type launch struct {
	name        string
	host        byte // the last byte of the address
	binary      string
	certificate string // the beginning of the names of its TLS files
	config      string
	prefix      []string // a command that runs the agent
}

func (c *cluster) launch(l launch) (*agent, error) {
	logs := cmp.Or(c.bench.profiles, c.bench.workDir)
	log, err := os.Create(filepath.Join(logs, fmt.Sprintf("%s-%s-%s.log", c.plan.name, c.side, l.name)))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	ip := c.address(l.host)
	args := slices.Concat(l.prefix, []string{
		"taskset", "-c", c.plan.cores, l.binary, "agent", "-node=" + l.name, "-data-dir=" + filepath.Join(c.dir(), l.name),
		"-bind=" + ip.String(), "-client=" + ip.String(), "-hcl=" + c.commonConfig(l.certificate), "-hcl=" + l.config,
	})
	a := &agent{name: l.name, ip: ip, cmd: exec.Command(args[0], args[1:]...)}
	a.cmd.Stdout, a.cmd.Stderr = log, log
	if err := a.cmd.Start(); err != nil {
		return nil, err
	}
	c.agents = append(c.agents, a)
	err = retry(patience/4, func(ctx context.Context) error {
		_, err := c.admin(a).read(ctx, get("/v1/status/leader?stale"))
		if errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		return nil
	})
	if err != nil {
		output, _ := os.ReadFile(log.Name()) // The log only explains the error.
		return nil, fmt.Errorf("%s does not listen: %w\n%.2000s", l.name, err, output)
	}
	return a, nil
}

// commonConfig returns what all agents of the cluster have in their configuration. HTTPS is on in all settings, for the load
// that reconnects.
func (c *cluster) commonConfig(certificate string) string {
	files := fmt.Sprintf("ca_file = %q\ncert_file = \"%s-consul-0.pem\"\nkey_file = \"%[2]s-consul-0-key.pem\"",
		filepath.Join(c.bench.workDir, caFile), filepath.Join(c.bench.workDir, certificate))
	config := fmt.Sprintf(`
		enable_debug = true
		primary_datacenter = "dc1"
		ports { https = %d, http_steered = %d }`, httpsPort, steeredPort)
	if !c.plan.secured {
		return config + fmt.Sprintf("\ntls { https {\n%s\n} }", files)
	}
	return config + fmt.Sprintf(`
		tls {
			defaults {
				%s
			}
			internal_rpc { verify_incoming = true, verify_outgoing = true, verify_server_hostname = true }
		}
		acl {
			enabled = true
			default_policy = "deny"
			enable_token_replication = true
			tokens { initial_management = %q, replication = %[2]q, agent = %q, dns = %[3]q }
		}`, files, managementToken, userToken)
}

// address returns the address of a host. Each side has a network of its own.
func (c *cluster) address(host byte) netip.Addr {
	if c.side == former {
		return netip.AddrFrom4([4]byte{127, 0, 2, host})
	}
	return netip.AddrFrom4([4]byte{127, 0, 1, host})
}
