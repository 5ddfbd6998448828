package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
	"consul.internal/test/harness"
)

// dirMachine is an agent on a loopback address, with its files below one directory.
type dirMachine struct {
	harness.Agent
	t          *testing.T
	name, home string
	token      string // the file that its commands use
}

func newDirMachine(t *testing.T, name string) *dirMachine {
	home := filepath.Join(t.TempDir(), name)
	return &dirMachine{Agent: harness.Agent{Addr: harness.Loopback(t)}, t: t, name: name, home: home, token: home + "/token"}
}

func (m *dirMachine) write(name, text string) {
	m.t.Helper()
	path := filepath.Join(m.home, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		m.t.Fatal(err)
	}
}

func (m *dirMachine) restart() {
	if m.Cmd != nil {
		m.Kill(m.t)
	}
	m.Start(m.t, "-config-dir="+m.home+"/config", "-data-dir="+m.home+"/data")
}

// setUp runs init or enroll with an invitation on standard input, and checks the exit code and the output.
func (m *dirMachine) setUp(line, invitation string, code int, want string) {
	m.t.Helper()
	args := append(strings.Fields(line), "-dir="+m.home)
	if !slices.Contains(args, "-existing") {
		args = append(args, "-node="+m.name, "-bind="+m.Addr)
	}
	var out bytes.Buffer
	if got := run(args, strings.NewReader(invitation), &out, &out); got != code || !strings.Contains(out.String(), want) {
		m.t.Fatalf("%s at %s: exit %d, want %d and %q:\n%s", line, m.name, got, code, want, &out)
	}
}

// await repeats a command at the agent until it succeeds and prints want.
func (m *dirMachine) await(want, line string, args ...string) (out string) {
	m.t.Helper()
	args = slices.Concat(strings.Fields(line), []string{"-http-addr=" + m.Addr + ":8500", "-token-file=" + m.token}, args)
	harness.Eventually(m.t, line+" at "+m.name, func(context.Context) error {
		code, stdout, stderr := execute(m.t, args...)
		if out = stdout; code != 0 || !strings.Contains(out, want) {
			return fmt.Errorf("exit %d, want %q: %s%s", code, want, out, stderr)
		}
		return nil
	})
	return out
}

// refuses checks that a command at the agent fails, and prints want.
func (m *dirMachine) refuses(want, line string) {
	m.t.Helper()
	code, _, errs := execute(m.t, append(strings.Fields(line), "-http-addr="+m.Addr+":8500", "-token-file="+m.token)...)
	if code == 0 || !strings.Contains(errs, want) {
		m.t.Errorf("%s at %s: exit %d, want a failure with %q: %s", line, m.name, code, want, errs)
	}
}

func TestInitEnrollAndRestore(t *testing.T) {
	first, client, late := newDirMachine(t, "first"), newDirMachine(t, "client"), newDirMachine(t, "late")
	sample, err := os.ReadFile("../../configs/samples/consul.d/agent.hcl")
	if err != nil {
		t.Fatal(err)
	}
	first.write("config/agent.hcl", string(sample))
	first.write("token", "former")
	first.restart()
	first.await("Success", "kv put", "a", "kept")
	first.write("web.hcl", `service { name = "web" check { ttl = "1h" status = "passing" } }`)
	first.await("Registered", "services register", first.home+"/web.hcl")
	first.setUp("init", "", 1, "in use by another process")
	first.Kill(t)
	first.setUp("init -datacenter=fra -service=db", "", 0, "The former token is now in")
	first.write("config/db.hcl", `service { name = "db" }`)
	first.restart()
	first.await("kept", "kv get", "a")
	first.await("db\nweb", "catalog services -node=first")
	first.await(`"CheckID": "service:web"`, "watch -type=checks -service=web")
	first.setUp("init -datacenter=fra", "", 0, "Nothing was changed")
	first.setUp("init -datacenter=ams", "", 1, "already the server first of datacenter fra")

	invitation := first.await("", "invite")
	client.write("config/enrolment.hcl/in-the-way", "") // the run fails after it has spent the invitation
	client.write("data/node-id", "of another cluster")
	client.setUp("enroll", invitation, 1, "The former data is now in")
	if err := os.RemoveAll(client.home + "/config"); err != nil {
		t.Fatal(err)
	}
	client.setUp("enroll", invitation, 0, "the client agent client of datacenter fra")
	client.setUp("enroll", invitation, 0, "Nothing was changed")
	client.setUp("enroll", first.await("", "invite -server"), 1, "Enrol a machine again")
	client.setUp("init", "", 1, "Enrol a machine again")
	client.restart()
	client.await("client", "members") // doctor tries the ports of an agent that does not answer, and so could take one from it
	report := client.await("renews itself", "doctor", "-config-dir="+client.home+"/config")
	if strings.Contains(report, "TLS is off") || strings.Contains(report, "not encrypted") {
		t.Errorf("doctor takes the machine for unprotected:\n%s", report)
	}
	client.refuses("lacks permission 'node:write'", "maint -enable") // the token alone only reads
	t.Setenv(command.IdentityDirEnv, client.home+"/identity")
	client.await("enabled", "maint -enable")
	client.await("disabled", "maint -disable")
	client.await("triggered", "reload")
	client.refuses("sudo consul allow -datacenter=fra -service=cache client", "services register -name=cache")
	first.await("may register: cache, mail\n", "allow -service=mail -service=cache", "client")
	first.await("may write: external-db\n", "allow -external=db", "client")
	first.await("may register: cache\n", "allow -remove -service=mail", "CLIENT")
	first.refuses(`no enrolled machine "typo"`, "allow -service=cache typo")
	client.refuses("lacks permission 'acl:read'", "allow -service=mail client")
	client.refuses(`/etc/consul.token on the machine of "consul init"`, "operator raft transfer-leader")
	late.setUp("enroll", invitation, 1, "has been used")
	if _, err := os.Stat(late.home); err == nil {
		t.Error("a refused enrolment has left files")
	}

	archive := filepath.Join(t.TempDir(), "fra.snap")
	first.await("Saved", "snapshot save", archive)
	late.setUp("init -restore="+archive, "", 1, "server first answers at "+first.Addr)
	if _, err := os.Stat(late.home); err == nil {
		t.Error("a refused rebuild has left files")
	}
	newDirMachine(t, "spare").setUp("init -force -restore="+archive, "", 0, "the server spare of datacenter fra")
	first.Kill(t)
	late.Addr, client.token = first.Addr, first.token
	late.setUp("init -restore="+archive, "", 0, "These client agents are trusted again: client")
	late.restart()
	client.await("kept", "kv get", "a")
	// The leader records the new server and removes the lost one in separate raft entries.
	harness.Eventually(t, "the revocation of the lost server", func(context.Context) error {
		if list := late.await("late", "machines"); strings.Contains(list, "first") {
			return fmt.Errorf("it is still listed:\n%s", list)
		}
		return nil
	})

	// The lost server had the root's key, so a new root replaces the tokens, also in the machine's file.
	client.token = client.home + "/token"
	former := client.await("Read-only", "acl token read -self")
	late.token = first.token
	late.await("The machines get new tokens", "tls ca replace")
	harness.Eventually(t, "the new read-only token", func(context.Context) error {
		if now := client.await("Read-only token of the enrolled machine client in fra\n", "acl token read -self"); now == former {
			return errors.New("the file has the former one")
		}
		return nil
	})
	client.await("Registered", "services register -name=cache")
	client.refuses("consul allow", "services register -name=mail")
}

func TestEnrollExistingCluster(t *testing.T) {
	harness.Long(t, "two datacenters of real processes")
	harness.Binary(t) // the build needs the working directory
	certs, other := t.TempDir(), t.TempDir()
	t.Chdir(other)
	execute(t, "tls", "ca", "create")
	t.Chdir(certs)
	for _, line := range []string{"ca create", "cert create -server", "cert create -server -dc=dc2", "cert create -client -days=5"} {
		execute(t, strings.Fields("tls "+line)...)
	}
	const management = "0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10"
	byHand := func(name, cert, token, keys string) *dirMachine {
		m := newDirMachine(t, name)
		m.write("token", management)
		m.write("config/agent.hcl", keys+fmt.Sprintf(`
			node_name = %q data_dir = "%s/data" bind_addr = %q client_addr = %[3]q primary_datacenter = "dc1"
			encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
			acl { enabled = true default_policy = "deny" enable_token_replication = true
			  tokens { initial_management = %q replication = %[4]q dns = %[4]q agent = %q } }
			tls { internal_rpc { verify_incoming = true verify_outgoing = true verify_server_hostname = true
			  ca_file = "%s/consul-agent-ca.pem" cert_file = "%[6]s/%s-consul-0.pem" key_file = "%[6]s/%s-consul-0-key.pem" } }`,
			name, m.home, m.Addr, management, token, certs, cert))
		m.restart()
		return m
	}
	const server, nodeToken = "server = true bootstrap_expect = 1 ", "1b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10"
	one := byHand("one", "dc1-server", management, server)
	one.await("", "acl token create -node-identity=client:dc1 -secret="+nodeToken)
	two := byHand("two", "dc2-server", management, server+fmt.Sprintf(`datacenter = "dc2" retry_join_wan = [%q]`, one.Addr))
	client := byHand("client", "dc1-client", nodeToken, fmt.Sprintf("retry_join = [%q]", one.Addr))
	client.await("Success", "kv put -datacenter=dc2", "a", "kept")
	one.await("has connected with a certificate that expires", "doctor", "-config-dir="+one.home+"/config")

	adopt := func(dir string) string {
		return fmt.Sprintf("init -existing -ca=%s/consul-agent-ca.pem -key=%[1]s/consul-agent-ca-key.pem", dir)
	}
	one.setUp("init", "", 1, "is already configured")
	one.setUp(adopt(other), "", 1, "do not trust")
	two.setUp(adopt(certs), "", 1, "not a server of the primary")
	one.setUp(adopt(certs), "", 0, "Restart the agent")
	one.restart()
	client.await("one", "machines")
	one.await("client", "members -status=alive")
	one.await("two", "members -wan -status=alive")
	client.setUp("enroll -existing", "", 0, "the client agent client")
	client.restart()
	two.setUp("enroll -existing", one.await("", "invite -new-datacenter=dc2 -node=two"), 0, "the server two of datacenter dc2")
	two.restart()
	client.await("kept", "kv get -datacenter=dc2", "a")
	two.await("one", "machines")
}
