package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
	"consul.internal/test/harness"
)

// These tests walk all commands, so that a new one keeps the conventions.

// runnable returns the commands that do more than list their subcommands.
func runnable() map[string]*command.Command {
	all := map[string]*command.Command{}
	for name, build := range commands() {
		if c := build(&command.App{Out: io.Discard, Err: io.Discard}); !strings.Contains(strings.SplitN(c.Help(), "\n", 2)[0], "<subcommand>") {
			all[name] = c
		}
	}
	return all
}

func TestAllCommandsExplainMistakesBriefly(t *testing.T) {
	if code, out, _ := execute(t, "help"); code != 0 || !strings.Contains(out, "Available commands") {
		t.Errorf("help: exit %d, %q", code, out)
	}
	nobody := harness.Loopback(t) + ":1"
	t.Setenv("CONSUL_HTTP_ADDR", nobody)
	t.Chdir(t.TempDir())
	acts := regexp.MustCompile(`^(init|enroll|doctor|debug|monitor|watch|connect (proxy|envoy|sidecars)|operator wait-healthy)$`)
	for name, c := range runnable() {
		words := strings.Fields(name)
		code, help, _ := execute(t, slices.Concat([]string{"help"}, words)...)
		if _, common, _ := strings.Cut(help, "HTTP API Options"); code != 0 || !strings.HasPrefix(help, "Usage: consul "+name) ||
			strings.Contains(common, "Command Options") {
			t.Errorf("help %s: exit %d\n%s", name, code, help)
		}
		code, _, errs := execute(t, append(words, "-nonsense")...)
		if code == 0 || !strings.Contains(errs, "-nonsense") || (strings.Count(errs, "\n") != 2 && name != "connect envoy") {
			t.Errorf("%s -nonsense: exit %d\n%s", name, code, errs)
		}
		if c.Flags.Lookup("http-addr") == nil || acts.MatchString(name) { // these would wait, or look at this machine
			continue
		}
		code, out, errs := execute(t, words...)
		if all := out + errs; code == 0 || strings.Count(all, "\n") > 3 || strings.Contains(all, "dial tcp") ||
			(strings.Contains(all, "refused") && !strings.Contains(all, "No agent answers at "+nobody)) {
			t.Errorf("%s without arguments and agent: exit %d\n%s", name, code, all)
		}
	}
}

func TestAllCommandsAdviseAfterRefusal(t *testing.T) {
	refusal := acl.Refusal("id", acl.Operator, "", acl.Write)
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, refusal, http.StatusForbidden) }))
	defer agent.Close()
	t.Setenv("CONSUL_HTTP_ADDR", agent.URL)
	t.Chdir(t.TempDir())
	acts := regexp.MustCompile(`^(init|enroll|doctor|debug|resolver.*|migrate.*|connect (proxy|envoy|sidecars)|dns announce|operator wait-healthy)$`)
	refused := 0
	for name, c := range runnable() {
		if c.Flags.Lookup("http-addr") == nil || acts.MatchString(name) { // these would wait, or look at this machine
			continue
		}
		for _, args := range []string{"", "a", "a b", "-id=a", "-name=a", "-accessor-id=a"} {
			_, out, errs := execute(t, strings.Fields(name+" "+args)...)
			if !strings.Contains(out+errs, "403") && !strings.Contains(out+errs, "lacks permission") {
				continue
			}
			if refused++; !strings.Contains(errs, "'operator:write'") || strings.Count(errs, "The management token is in") != 1 {
				t.Errorf("%s %s lacks the right or the next step:\n%s%s", name, args, out, errs)
			}
			break
		}
	}
	if refused < 80 {
		t.Errorf("only %d commands have reached the agent", refused)
	}
}

func TestAllCommandsReadLateFlags(t *testing.T) {
	for name, c := range runnable() {
		if c.Flags.Lookup("http-addr") == nil {
			continue
		}
		var got []string
		c.Do = func(args []string) error {
			got = args
			return nil
		}
		c.Run([]string{"a", "-token=t", "b", "-data", "--http-addr", "x"})
		want := "a b -data"
		switch name {
		case "kv put":
			want = "a -token=t b -data"
		case "lock", "exec", "watch", "connect envoy":
			want = "a -token=t b -data --http-addr x"
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s got the arguments %q, want %q", name, got, want)
		}
		if c.Run([]string{"--", "a", "-token=t"}); len(got) != 2 {
			t.Errorf("%s got the arguments %q after --", name, got)
		}
	}
}

func TestAllListsHaveJSON(t *testing.T) {
	m := newDirMachine(t, "one")
	m.setUp("init -service=web", "", 0, "")
	m.write("config/web.hcl", `connect { enabled = true }
		service { name = "web" check { tcp = "`+m.Addr+`:1" interval = "100ms" } }`)
	m.restart()
	m.await("", "intention create a b")
	m.await("", "kv put a b")
	m.await("", "dns zone create corp.example -primary="+m.Addr+":1")
	m.await("says: ", "explain web.service.consul")
	m.await("Did you mean web.service.consul?", "explain wob.service.consul")
	arguments := map[string]string{
		"config list": "-kind=traffic-policy", "intention check": "a b", "intention get": "a b", "intention match": "b", "kv get": "a",
		"explain": "web.service.consul", "keyring": "-list", "dns zone status": "corp.example",
	}
	lists := regexp.MustCompile(`^(catalog .*|members|machines|explain|info|history|maint|keyring|operator .*get-config)$|` +
		`\b(list|list-peers|blocks|status|state|check|match|get|trial|instances)$`)
	for name := range runnable() {
		if !lists.MatchString(name) || name == "resolver status" { // it looks at this machine, and asks no agent
			continue
		}
		line := fmt.Sprintf("%s %s -format=json -http-addr=%s:8500 -token-file=%s", name, arguments[name], m.Addr, m.token)
		if _, out, errs := execute(t, strings.Fields(line)...); !json.Valid([]byte(out)) || out == "null\n" {
			t.Errorf("consul %s -format=json printed %s%s, want JSON other than null", name, out, errs)
		}
	}
}

func TestAllChangesOfTrafficHaveDryRun(t *testing.T) {
	changes := regexp.MustCompile(`^(config|dns zone|dns record|query|services|intention|drain) ` +
		`(write|create|update|delete|import|accept|set|add|register|deregister|trial|cancel)$|` +
		`^(drain|maint|undo|migrate|snapshot restore|federation promote|acl (token|policy|role) delete)$`)
	for name, c := range runnable() {
		if changes.MatchString(name) && c.Flags.Lookup("dry-run") == nil {
			t.Errorf("%s has no -dry-run", name)
		}
		c.Do = func([]string) error { return nil }
		if changes.MatchString(name) && c.Run([]string{"data", "-dryrun"}) == 0 {
			t.Errorf("%s runs with a mistyped -dry-run", name)
		}
	}
}
