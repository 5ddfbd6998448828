package dryrun_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/acl"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
	"consul.internal/cmd/consul/config"
	"consul.internal/cmd/consul/dns"
	"consul.internal/cmd/consul/drain"
	"consul.internal/cmd/consul/intention"
	"consul.internal/cmd/consul/kv"
	"consul.internal/cmd/consul/query"
	"consul.internal/cmd/consul/services"
	"consul.internal/cmd/consul/snapshot"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/test/harness"
	"golang.org/x/sys/unix"
)

const root = "5ec4e700-0000-4000-8000-000000000001"

func commands() command.Set {
	return command.Join(acl.Commands(), config.Commands(), dns.Commands(), drain.Commands(), intention.Commands(), query.Commands(),
		services.Commands(), snapshot.Commands(), kv.Commands())
}

// site is a server with ACLs. It has the service db on the nodes n1 and n2, and an ALIAS and a query for the instance on n1.
type site struct {
	harness.Agent
	t *testing.T
}

func startSite(t *testing.T, args ...string) *site {
	s := &site{t: t}
	s.Start(t, append(args, "-server", "-bootstrap", "-data-dir=data", "-node=s1", "-hcl=connect { enabled = true }",
		fmt.Sprintf(`-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = %q, agent = %[1]q } }`, root))...)
	harness.Eventually(t, "the management token", func(context.Context) error { return s.try("GET", "acl/tokens", "") })
	t.Setenv("CONSUL_HTTP_ADDR", s.Addr+":8500")
	t.Setenv("CONSUL_HTTP_TOKEN", root)
	for node, tag := range map[string]string{"n1": "primary", "n2": "replica"} {
		s.put("catalog/register", `{"Node":%q,"Address":"127.0.0.1","Service":{"Service":"db","Tags":[%q]},
			"Check":{"CheckID":"c","Name":"c","ServiceID":"db","Status":"passing"}}`, node, tag)
	}
	s.run(0, "dns zone create corp.example")
	s.run(0, "dns record set db.corp.example ALIAS primary.db.service.consul")
	s.run(0, "query create "+s.file(`{"Name":"writer","Service":{"Service":"db","Tags":["primary"]}}`))
	return s
}

func (s *site) try(method, path, body string) error {
	client := consulhttp.Client{URL: "http://" + s.Addr + ":8500", Token: root, Transport: http.DefaultTransport}
	_, err := client.Do(s.t.Context(), method, "/v1/"+path, []byte(body), nil)
	return err
}

func (s *site) put(path, format string, args ...any) {
	s.t.Helper()
	s.must(s.try("PUT", path, fmt.Sprintf(format, args...)))
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) file(text string) string {
	path := filepath.Join(s.t.TempDir(), "f.hcl")
	s.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// token creates a token with a policy of the same name. Its accessor ID begins with "a", and its secret with "b".
func (s *site) token(name, rules string) (accessor, secret string) {
	id := fmt.Sprintf("0000000-0000-4000-8000-%012x", name)
	s.put("acl/policy", `{"Name":%q,"Rules":%q}`, name, rules)
	s.put("acl/token", `{"AccessorID":"a%s","SecretID":"b%[1]s","Policies":[{"Name":%q}]}`, id, name)
	return "a" + id, "b" + id
}

// run runs a command as a script does, and returns its standard output. A wanted text that begins with "!" must be absent.
func (s *site) run(code int, line string, want ...string) string {
	s.t.Helper()
	got, out, errs := commandtest.Run(s.t, commands(), strings.Fields(line)...)
	s.check(line, got, code, out+errs, want)
	return out
}

// answer runs a command at a terminal, at which the user types a reply.
func (s *site) answer(reply string, code int, line string, want ...string) {
	s.t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	s.must(err)
	defer master.Close()
	s.must(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	s.must(err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	s.must(err)
	_, err = master.WriteString(reply + "\n")
	s.must(err)
	got := commands().Run(&command.App{In: terminal, Out: terminal, Err: terminal}, "", strings.Fields(line))
	s.must(terminal.Close())
	shown, _ := io.ReadAll(master) // a terminal ends with an error
	s.check(line, got, code, string(shown), want)
}

func (s *site) check(line string, got, code int, output string, want []string) {
	s.t.Helper()
	text := strings.Join(strings.Fields(output), " ")
	wrong := func(w string) bool {
		w, absent := strings.CutPrefix(w, "!")
		return strings.Contains(text, w) == absent
	}
	if got != code || slices.ContainsFunc(want, wrong) {
		s.t.Errorf("%s: exit code %d, want %d with %q\n%s", line, got, code, want, output)
	}
}
