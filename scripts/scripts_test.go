// Package scripts tests what a person runs first: the demonstration, and the
// containers' commands.
package scripts

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

func TestFirstSteps(t *testing.T) {
	if runtime.GOOS != "linux" {
		harness.Unavailable(t, "only Linux has many loopback addresses")
	}
	binary := harness.Binary(t)
	t.Run("demo", func(t *testing.T) { demo(t, binary) })
	t.Run("compose", func(t *testing.T) { compose(t, binary) })
	t.Run("image", func(t *testing.T) { image(t, binary) })
	t.Run("official image", func(t *testing.T) { officialImage(t, binary) })
}

// ports asks an agent's DNS door for a service, and returns the ports in order.
func ports(ctx context.Context, agent, name string) ([]uint16, error) {
	r := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(agent, "8600"))
	}}
	_, found, err := r.LookupSRV(ctx, "", "", name)
	if err != nil {
		return nil, err
	}
	var out []uint16
	for _, srv := range found {
		out = append(out, srv.Port)
	}
	slices.Sort(out)
	return out, nil
}

// composed are the commands of compose.yaml by service. The file keeps each on
// one line in the form that is JSON, too.
func composed(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("../compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	commands, name := map[string][]string{}, ""
	for line := range strings.Lines(string(text)) {
		if m := regexp.MustCompile(`^  ([a-z0-9-]+):\n$`).FindStringSubmatch(line); m != nil {
			name = m[1]
			commands[name] = nil
		}
		if list, ok := strings.CutPrefix(line, "    command: "); ok {
			var args []string
			if err := json.Unmarshal([]byte(list), &args); err != nil {
				t.Fatalf("decoding the arguments in %s failed: %v", name, err)
			}
			commands[name] = args
		}
	}
	return commands
}

// composedKey returns a file with the configuration that all services of compose.yaml get from the environment.
func composedKey(t *testing.T, services int) (path string) {
	t.Helper()
	text := string(harness.Good(os.ReadFile("../compose.yaml"))(t))
	m := regexp.MustCompile(`&gossip-key\n  CONSUL_LOCAL_CONFIG: '(.*"encrypt": ")\$\{CONSUL_GOSSIP_KEY:\?[^}]*\}(.*)'\n`).FindStringSubmatch(text)
	if n := strings.Count(text, "    environment: *gossip-key\n"); m == nil || n != services {
		t.Fatalf("compose.yaml gives %d of %d services the key in %q, want all to require CONSUL_GOSSIP_KEY", n, services, m)
	}
	return harness.Write(t, filepath.Join(t.TempDir(), "key.json"), m[1]+"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="+m[2])
}

// compose runs the commands of compose.yaml as processes, each with a loopback
// address in the place of its container's.
func compose(t *testing.T, binary string) {
	commands := composed(t)
	addresses := map[string]string{
		"server-1": "127.0.3.1", "server-2": "127.0.3.2", "server-3": "127.0.3.3", "client-1": "127.0.3.11", "client-2": "127.0.3.12",
	}
	if len(commands) != len(addresses) {
		t.Fatalf("%d services: %v", len(commands), commands)
	}
	keyFile := composedKey(t, len(commands))
	for name, args := range commands {
		if opens := slices.Contains(args, "-client=0.0.0.0"); opens != (name == "client-1") {
			t.Errorf("%s opens HTTP to the network: %t, want only client-1 to do so", name, opens)
		} else if !opens {
			args = append(args, "-client=") // stands for the container's own loopback address
		}
		replaced := 0
		for i, arg := range args {
			key, value, _ := strings.Cut(arg, "=")
			switch key {
			case "-bind", "-client":
				value = addresses[name]
			case "-data-dir":
				value = filepath.Join(t.TempDir(), "data")
			case "-retry-join":
				if addresses[value] == "" {
					t.Fatalf("%s joins %s, which is no service", name, value)
				}
				value = addresses[value]
			default:
				continue
			}
			args[i] = key + "=" + value
			replaced++
		}
		if replaced != 6 || !slices.Contains(args, "-node="+name) {
			t.Fatalf("%s: %d flags were replaced: %v", name, replaced, args)
		}
		start(t, binary, append(args, "-config-file="+keyFile))
	}
	for name, addr := range addresses {
		harness.Eventually(t, name+" has five members", func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, binary, "members", "-http-addr="+addr+":8500").CombinedOutput()
			if n := strings.Count(string(out), " alive "); err != nil || n != len(addresses) {
				return fmt.Errorf("%d members (%w)\n%s", n, err, out)
			}
			return nil
		})
		harness.Eventually(t, name+" finds both services", func(ctx context.Context) error {
			got, err := ports(ctx, addr, "web.service.consul.")
			if err != nil || !slices.Equal(got, []uint16{8081, 8082}) {
				return fmt.Errorf("ports %v, %w", got, err)
			}
			return nil
		})
	}
}

// start runs an agent until the test ends.
func start(t *testing.T, binary string, args []string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(binary, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if text, err := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%v: %v\n%s", args, err, text)
		}
		_ = log.Close()
	})
}

// image holds the image's command against the program, and what it copies
// against the tree.
func image(t *testing.T, binary string) {
	text, err := os.ReadFile("../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	last := string(text[strings.LastIndex(string(text), "\nFROM ")+1:])
	if !strings.HasPrefix(last, "FROM scratch\n") {
		t.Errorf("the image is made of more than the program:\n%s", last)
	}
	lists := map[string][]string{}
	for _, m := range regexp.MustCompile(`(?m)^(ENTRYPOINT|CMD|HEALTHCHECK .*CMD) (\[.*\])$`).FindAllStringSubmatch(last, -1) {
		var list []string
		if err := json.Unmarshal([]byte(m[2]), &list); err != nil {
			t.Fatal(err)
		}
		lists[strings.Fields(m[1])[0]] = list
	}
	if !slices.Equal(lists["ENTRYPOINT"], []string{"/bin/consul"}) || len(lists["CMD"]) == 0 || !strings.Contains(last, " /bin/consul\n") {
		t.Fatalf("the image's instructions = %v, want /bin/consul copied in and used as ENTRYPOINT, and a CMD", lists)
	}
	config := t.TempDir()
	// The health check brings no token, and must pass all the same.
	if err := os.WriteFile(filepath.Join(config, "acl.hcl"), []byte(`acl { enabled = true, default_policy = "deny" }`), 0o600); err != nil {
		t.Fatal(err)
	}
	args := slices.Clone(lists["CMD"])
	for i, arg := range args {
		switch arg {
		case "-data-dir=/consul/data":
			args[i] = "-data-dir=" + filepath.Join(t.TempDir(), "data")
		case "-config-dir=/consul/config":
			args[i] = "-config-dir=" + config
		case "-client=0.0.0.0":
			args[i] = "-client=127.0.4.1"
		}
	}
	start(t, binary, append(args, "-bind=127.0.4.1", "-node=one"))
	// Docker Swarm stops an unhealthy container, so the check must also pass on a client agent that has no server.
	start(t, binary, []string{"agent", "-bind=127.0.4.3", "-client=127.0.4.3", "-data-dir=" + t.TempDir(), "-config-dir=" + config})
	for _, addr := range []string{"127.0.4.1:8500", "127.0.4.3:8500"} {
		harness.Eventually(t, "the image's health check passes at "+addr, func(ctx context.Context) error {
			cmd := exec.CommandContext(ctx, binary, lists["HEALTHCHECK"][1:]...)
			cmd.Env = append(os.Environ(), "CONSUL_HTTP_ADDR="+addr)
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
}

// officialImage starts an agent as a compose file for Consul's official image does, with the Dockerfile's environment.
func officialImage(t *testing.T, binary string) {
	text, err := os.ReadFile("../Dockerfile")
	if err != nil || !strings.Contains(string(text), "\nENV CONSUL_IMAGE_DIR=/consul\n") {
		t.Fatalf("the Dockerfile does not set CONSUL_IMAGE_DIR: %v", err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "config"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_IMAGE_DIR", dir)
	t.Setenv("CONSUL_LOCAL_CONFIG", `{"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "admin"}},
		"services": [{"name": "web", "token": "admin"}]}`)
	agent := &harness.Agent{Addr: "127.0.4.2"}
	start(t, binary, []string{"consul", "-server", "-bootstrap-expect=1", "-node=one", "-bind=" + agent.Addr, "-client=" + agent.Addr})
	for _, when := range []string{"before", "after"} {
		harness.Eventually(t, "the variable's service "+when+" a reload", func(ctx context.Context) error {
			if _, err := agent.Call(ctx, "PUT", "/v1/kv/a?token=admin", "b"); err != nil {
				return err
			}
			_, err := agent.Call(ctx, "GET", "/v1/agent/service/web?token=admin", "")
			return err
		})
		if _, err := agent.Call(t.Context(), "PUT", "/v1/kv/a", "b"); err == nil || !strings.Contains(err.Error(), "403") {
			t.Errorf("an anonymous write %s a reload gives %v, want 403", when, err)
		}
		if _, err := agent.Call(t.Context(), "PUT", "/v1/agent/reload?token=admin", ""); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "data", "node-id")); err != nil {
		t.Errorf("the agent does not use the image's data directory: %v", err)
	}
}
