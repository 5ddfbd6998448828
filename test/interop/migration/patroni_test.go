//go:build interop

package migration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/test/harness"
)

const (
	patroniToken = "5ec4e700-0000-4000-8000-000000000001"
	patroniRules = `service "orders" { policy = "write" }
		key_prefix "service/orders/" { policy = "write" }
		session_prefix "" { policy = "write" }`

	// patroniConfig has the shortest times that Patroni allows. It is the same for both clusters.
	patroniConfig = `
scope: orders
name: $NAME
restapi: {listen: "$ADDR:8008", connect_address: "$ADDR:8008"}
consul:
  host: $ADDR:8500
  register_service: true
  service_check_interval: 1s
  $TOKEN
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 9
    postgresql:
      use_pg_rewind: true
      parameters: {max_connections: 25, shared_buffers: 16MB, fsync: "off"}
  initdb: [no-sync]
  pg_hba:
    - host replication replicator 127.0.0.0/8 md5
    - host all all 127.0.0.0/8 md5
    - local all all trust
postgresql:
  listen: $ADDR:5432
  connect_address: $ADDR:5432
  data_dir: $DIR/data
  bin_dir: $BIN
  pgpass: $DIR/pgpass
  basebackup: {checkpoint: fast}
  authentication:
    superuser: {username: postgres, password: super}
    replication: {username: replicator, password: repl}
  parameters: {unix_socket_directories: $DIR}
`
)

// patroni is one member of the database cluster "orders". It uses the agent of its machine.
type patroni struct {
	on       *machine
	dir, bin string
	owner    *syscall.Credential // PostgreSQL refuses root
	cmd      *exec.Cmd
}

func startPatroni(m *machine) *patroni {
	m.Helper()
	harness.Need(m, "patroni")
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // where Debian installs it; the pattern is valid
	u, err := user.Lookup("postgres")
	if err != nil || len(bins) == 0 || os.Getuid() != 0 {
		harness.Unavailable(m, "the test needs root, and PostgreSQL with its user")
	}
	uid, _ := strconv.Atoi(u.Uid) // decimal on Linux
	gid, _ := strconv.Atoi(u.Gid)
	dir, err := os.MkdirTemp("", "pg") // short enough for a Unix socket
	if err != nil {
		m.Fatal(err)
	}
	p := &patroni{on: m, dir: dir, bin: bins[len(bins)-1], owner: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	values := map[string]string{"NAME": m.name, "ADDR": m.addr, "DIR": dir, "BIN": p.bin}
	if m.acls {
		values["TOKEN"] = "token: " + patroniToken
	}
	m.write(dir+"/patroni.yml", os.Expand(patroniConfig, func(name string) string { return values[name] }))
	if err := errors.Join(os.Chown(dir, uid, gid), os.Chown(dir+"/patroni.yml", uid, gid)); err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			m.Error(err)
		}
	})
	p.start()
	return p
}

func (p *patroni) start() {
	var log bytes.Buffer
	cmd := exec.Command("patroni", "patroni.yml")
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), "HOME="+p.dir, "LC_ALL=C.UTF-8")
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &log, &log, time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner}
	if err := cmd.Start(); err != nil {
		p.on.Fatal(err)
	}
	p.cmd = cmd
	p.on.Cleanup(func() {
		p.stop()
		if p.on.Failed() {
			p.on.Logf("log of Patroni on %s:\n%s", p.on.name, log.Bytes()[max(0, log.Len()-4096):])
		}
	})
}

// stop ends Patroni, which shuts its database down.
func (p *patroni) stop() {
	if p.cmd.ProcessState != nil {
		return
	}
	if err := errors.Join(p.cmd.Process.Signal(syscall.SIGTERM), p.cmd.Wait()); err != nil {
		p.on.Errorf("stopping Patroni on %s: %v", p.on.name, err)
	}
}

// request repeats a request to Patroni's API until it gets status 200.
func (p *patroni) request(method, path, body string) {
	p.on.Helper()
	client := consulhttp.Client{URL: "http://" + p.on.addr + ":8008", Transport: &http.Transport{DisableKeepAlives: true}}
	harness.Eventually(p.on, path+" of Patroni on "+p.on.name, func(ctx context.Context) error {
		_, err := client.Do(ctx, method, path, []byte(body), nil)
		return err
	})
}

func (p *patroni) becomes(role string) {
	p.on.Helper()
	p.request(http.MethodGet, "/"+role, "")
}

// sql repeats a statement until it prints want.
func (p *patroni) sql(statement, want string) {
	p.on.Helper()
	harness.Eventually(p.on, statement+" on "+p.on.name, func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, p.bin+"/psql", "-qtA", "-h", p.dir, "-U", "postgres", "-c", statement)
		out, err := cmd.CombinedOutput()
		if err != nil || strings.TrimSpace(string(out)) != want {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
}
