//go:build interop

package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/test/harness"
)

const (
	oldRoot    = "5ec4e700-0000-4000-8000-00000000000a"
	newRoot    = "5ec4e700-0000-4000-8000-00000000000b"
	agentToken = "5ec4e700-0000-4000-8000-00000000000c" // of the old cluster's clients, and of the blocks that follow it
	oldKey     = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	newKey     = "X4SYOinf2pTAcAHRhpj7dAX4SYOinf2pTAcAHRhpj7c="
)

// lab is the setting of one test.
type lab struct {
	*testing.T
	acls bool
}

// withAndWithoutACLs runs a test twice.
func withAndWithoutACLs(t *testing.T, test func(lab)) {
	for name, acls := range map[string]bool{"open": false, "acls": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(lab{t, acls})
		})
	}
}

// machine has one agent at a time, old or new, at the same address.
type machine struct {
	lab
	name, addr, dir string
	root            string // management token of the agent's cluster
	agent           *harness.Agent
}

func (l lab) write(path, text string) {
	l.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		l.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		l.Fatal(err)
	}
}

// machine writes an agent's configuration. acl is the part of the acl block that differs between agents.
func (l lab) machine(name, dc, key, settings, acl string) *machine {
	m := &machine{lab: l, name: name, addr: harness.Loopback(l), dir: l.TempDir()}
	text := fmt.Sprintf(`node_name = %q
		datacenter = %q
		primary_datacenter = "dc1"
		data_dir = %q
		bind_addr = %q
		client_addr = %[4]q
		encrypt = %q
		disable_update_check = true
		%s
	`, name, dc, m.dir+"/data", m.addr, key, settings)
	if l.acls {
		text += "acl {\nenabled = true\ndefault_policy = \"deny\"\n" + acl + "\n}\n"
	}
	l.write(m.dir+"/etc/agent.hcl", text)
	return m
}

const oneServer = "server = true\nbootstrap_expect = 1\n"

// oldServer starts the only server of an old datacenter. That of dc2 joins primary, and replicates no tokens.
func (l lab) oldServer(primary *machine) *machine {
	const settings = oneServer + "connect { enabled = true }\nperformance { raft_multiplier = 1 }\n"
	var m *machine
	if primary == nil {
		m = l.machine("old-1", "dc1", oldKey, settings, fmt.Sprintf("tokens {\nmaster = %q\nagent = %[1]q\n}", oldRoot))
	} else {
		m = l.machine("old-2", "dc2", oldKey, settings+fmt.Sprintf("retry_join_wan = [%q]", primary.addr),
			fmt.Sprintf("tokens {\nreplication = %q\nagent = %[1]q\n}", oldRoot))
	}
	m.startOld()
	if l.acls && primary == nil {
		m.token(agentToken, "agents", `node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }`)
		m.policy("dns", `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`)
		m.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", `{"Policies":[{"Name":"dns"}]}`)
	}
	return m
}

// oldClient starts a client agent of server's datacenter, with the services that are named.
func (l lab) oldClient(name, dc string, server *machine, services ...string) *machine {
	m := l.machine(name, dc, oldKey, fmt.Sprintf("retry_join = [%q]", server.addr), fmt.Sprintf("tokens { agent = %q }", agentToken))
	for _, service := range services {
		l.write(m.dir+"/etc/"+service+".hcl", fmt.Sprintf(`service {
			name = %q
			port = 8080
			token = %q
			checks = [{ tcp = %q, interval = "1s" }]
		}`, service, agentToken, m.addr+":8500"))
	}
	m.startOld()
	return m
}

// newServer is step 1, with one server. That of dc2 joins primary.
func (l lab) newServer(primary *machine) *machine {
	var m *machine
	if primary == nil {
		m = l.machine("new-1", "dc1", newKey, oneServer, fmt.Sprintf("tokens {\ninitial_management = %q\nagent = %[1]q\n}", newRoot))
	} else {
		m = l.machine("new-2", "dc2", newKey, oneServer+fmt.Sprintf("retry_join_wan = [%q]", primary.addr),
			fmt.Sprintf("enable_token_replication = true\ntokens {\nreplication = %q\nagent = %[1]q\n}", newRoot))
	}
	m.start(harness.Binary(l), "etc", newRoot)
	return m
}

func (m *machine) startOld() {
	binary := os.Getenv("OLD_CONSUL")
	if binary == "" {
		harness.Unavailable(m, "OLD_CONSUL does not name a binary of Consul; run make interop-migration")
	}
	m.start(binary, "etc", oldRoot)
}

func (m *machine) startNew() { m.start(harness.Binary(m), "new-etc", newRoot) }

func (m *machine) start(binary, config, root string) {
	m.Helper()
	m.root, m.agent = root, &harness.Agent{Binary: binary, Addr: m.addr, Dir: m.dir}
	m.agent.Start(m, "-config-dir="+filepath.Join(m.dir, config))
	m.shows("/v1/health/node/"+m.name, `"Status":"passing"`)
	if m.acls { // Consul begins in a mode for legacy ACLs
		m.shows("/v1/acl/policies", "global-management")
	}
}

// stop ends the agent as its unit does.
func (m *machine) stop() {
	m.Helper()
	m.agent.Stop(m, os.Interrupt)
}

// convert runs "consul migrate agent" for the cluster of server.
func (m *machine) convert(server *machine, code int, said ...string) {
	m.Helper()
	m.write(m.dir+"/new-cluster.hcl", fmt.Sprintf("retry_join = [%q]\nencrypt = %q\n", server.addr, newKey))
	args := fmt.Sprintf("migrate agent -config-dir=%s/etc -with=%[1]s/new-cluster.hcl -new-config-dir=%[1]s/new-etc -new-data-dir=%[1]s/new-data", m.dir)
	if m.acls {
		args += " -new-http-addr=" + server.addr
	}
	m.consul(args, code, said...)
}

// move is step 4. It starts the programs that were stopped for it.
func (m *machine) move(server *machine, programs ...func()) {
	m.Helper()
	m.convert(server, 0, "Wrote")
	m.stop()
	m.startNew()
	for _, start := range programs {
		start()
	}
	m.consul("operator wait-healthy -services", 0)
}

// run runs the new binary at m's agent, and returns its output with single spaces.
func (m *machine) run(args string) (string, int) {
	ctx, cancel := context.WithTimeout(m.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary(m), strings.Fields(args)...)
	cmd.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+m.addr+":8500")
	if m.acls {
		cmd.Env = append(cmd.Env, "CONSUL_HTTP_TOKEN="+m.root)
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		m.Fatal(err)
	}
	return strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode()
}

func containsAll(out string, texts []string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
}

// consul runs a command that must exit with code and print all of said.
func (m *machine) consul(args string, code int, said ...string) string {
	m.Helper()
	out, got := m.run(args)
	if got != code || !containsAll(out, said) || strings.Contains(out, "5ec4e700") {
		m.Fatalf("consul %s: want exit code %d, %q and no secret, got %d: %s", args, code, said, got, out)
	}
	return out
}

// migrate copies from the cluster of source to that of m.
func (m *machine) migrate(source *machine, flags string, code int, said ...string) string {
	m.Helper()
	return m.consul(m.migrateArgs(source, flags), code, said...)
}

func (m *machine) migrateArgs(source *machine, flags string) string {
	if m.acls {
		m.write(m.dir+"/old.token", oldRoot+"\n")
		flags = "-source-token-file=" + m.dir + "/old.token " + flags
	}
	return "migrate " + flags + " " + source.addr + ":8500"
}

// block returns the block that follows source.
func (l lab) block(dc string, source *machine, publish bool) string {
	token := ""
	if l.acls {
		token = fmt.Sprintf("token = %q", agentToken)
	}
	return fmt.Sprintf("datacenter %q {\nconsul = [\"http://%s:8500\"]\npublish = %v\n%s\n}\n", dc, source.addr, publish, token)
}

// follow gives a new server these blocks, and waits until all are current and without problems.
func (m *machine) follow(blocks ...string) {
	m.Helper()
	m.write(m.dir+"/etc/old.hcl", "federation {\n"+strings.Join(blocks, "")+"}\n")
	m.consul("validate "+m.dir+"/etc", 0)
	m.consul("reload", 0)
	harness.Eventually(m, "the followed datacenters", func(context.Context) error {
		if out, code := m.run("federation status"); code != 0 || strings.Count(out, " current ") != len(blocks) {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
}

// retire is the end of step 5.
func (m *machine) retire(dc string, source *machine) {
	m.Helper()
	m.follow(m.block(dc, source, false))
	m.shows("/v1/operator/federation", `"Published":0`)
	harness.Await(m, "the end of the published nodes", func() bool { return !strings.Contains(source.get("/v1/catalog/nodes"), "published-from") })
	m.migrate(source, "-only=catalog", 0, "no difference")
	m.follow()
	if out := m.consul("federation status", 0, "As seen by server"); strings.Contains(out, "Published") {
		m.Fatalf("consul federation status still lists a followed datacenter: %s", out)
	}
	source.stop()
}

// call sends a request with a token, which is left out without ACLs, and returns the compact JSON of the answer.
func (m *machine) call(token, method, path, body string) (string, error) {
	client := consulhttp.Client{URL: "http://" + m.addr + ":8500", Transport: http.DefaultTransport}
	if m.acls {
		client.Token = token
	}
	var out json.RawMessage
	_, err := client.Do(m.Context(), method, path, []byte(body), &out)
	if errors.Is(err, io.EOF) && method != http.MethodGet { // an answer without a body
		err = nil
	}
	return string(out), err
}

func (m *machine) must(token, method, path, body string) string {
	m.Helper()
	out, err := m.call(token, method, path, body)
	if err != nil {
		m.Fatalf("%s %s at %s: %v", method, path, m.name, err)
	}
	return out
}

func (m *machine) get(path string) string       { return m.must(m.root, http.MethodGet, path, "") }
func (m *machine) put(path, body string) string { return m.must(m.root, http.MethodPut, path, body) }

// shows waits until the answer for path contains text.
func (m *machine) shows(path, text string) {
	m.Helper()
	harness.Eventually(m, fmt.Sprintf("%s in %s at %s", text, path, m.name), func(context.Context) error {
		out, err := m.call(m.root, http.MethodGet, path, "")
		if err == nil && !strings.Contains(out, text) {
			err = errors.New(out)
		}
		return err
	})
}

func (m *machine) policy(name, rules string) {
	m.put("/v1/acl/policy", fmt.Sprintf(`{"Name":%q,"Rules":%q}`, name, rules))
}

// token creates a token with a policy of its own, and returns its accessor ID.
func (m *machine) token(secret, name, rules string) string {
	m.policy(name, rules)
	accessor := "acce5504" + secret[8:]
	m.put("/v1/acl/token", fmt.Sprintf(`{"AccessorID":%q,"SecretID":%q,"Policies":[{"Name":%q}]}`, accessor, secret, name))
	return accessor
}

// resolves waits until DNS has exactly these addresses for a name below "consul.".
func (m *machine) resolves(name string, want ...string) {
	m.Helper()
	slices.Sort(want)
	harness.Eventually(m, name+" at "+m.name, func(context.Context) error {
		r, err := dns.Exchange(new(dns.Msg).SetQuestion(name+".consul.", dns.TypeA), m.addr+":8600")
		if err != nil {
			return err
		}
		var got []string
		for _, record := range r.Answer {
			got = append(got, dns.Field(record, 1))
		}
		slices.Sort(got)
		if r.Rcode == dns.RcodeServerFailure || !slices.Equal(got, want) {
			return fmt.Errorf("%s %v, want %v", dns.RcodeToString[r.Rcode], got, want)
		}
		return nil
	})
}
