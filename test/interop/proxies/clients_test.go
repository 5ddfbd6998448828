//go:build interop

package proxies

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// shares is the rounded percentage of the traffic for each backend.
type shares map[string]int

func percent(counts map[string]int) shares {
	sum, all := 0, shares{}
	for _, n := range counts {
		sum += n
	}
	for backend, n := range counts {
		all[backend] = (100*n + sum/2) / max(sum, 1)
	}
	return all
}

// weighted reads words of the form address=weight.
func weighted(text string) (shares, error) {
	counts := map[string]int{}
	for word := range strings.FieldsSeq(text) {
		address, weight, _ := strings.Cut(word, "=")
		n, err := strconv.Atoi(weight)
		if err != nil {
			return nil, fmt.Errorf("reading %q: %w", text, err)
		}
		counts[address] += n
	}
	return percent(counts), nil
}

// client is a program that discovers a service at the steered port.
type client struct {
	name string
	poll time.Duration // zero if it blocks
	look func() (shares, error)
}

func get(url, host string) (string, error) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	req.Host = host
	res, err := (&http.Client{Timeout: limit}).Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET %s: %s", url, res.Status)
	}
	return string(body), err
}

type traefik struct {
	name, address string
	poll          time.Duration
}

// traefik starts a Traefik with further options of its provider. It watches if poll is zero.
func (f *federation) traefik(name string, poll time.Duration, options ...string) traefik {
	return f.traefikAt(port, readToken, name, poll, options...)
}

func (f *federation) traefikAt(port, token, name string, poll time.Duration, options ...string) traefik {
	p := traefik{name: name, address: harness.Loopback(f) + ":8080", poll: poll}
	args := []string{"--global.checknewversion=false", "--global.sendanonymoususage=false",
		"--entrypoints.web.address=" + p.address, "--providers.providersthrottleduration=100ms"}
	mode := "watch=true"
	if poll > 0 {
		mode = "refreshinterval=" + poll.String()
	}
	for _, option := range append(options, mode, "endpoint.address="+f.agent.Addr+":"+port, "endpoint.token="+token) {
		args = append(args, "--providers.consulcatalog."+option)
	}
	f.running = append(f.running, lab.Program{Path: os.Getenv("TRAEFIK")}.Serve(f.T, args...))
	return p
}

// host counts where real requests for a host arrive. Traefik's round robin is exact, so twenty are enough.
func (p traefik) host(host string) client {
	return client{name: p.name + " for " + host, poll: p.poll, look: func() (shares, error) {
		counts := map[string]int{}
		for range 20 {
			backend, err := get("http://"+p.address, host)
			if err != nil {
				return nil, err
			}
			counts[backend]++
		}
		return percent(counts), nil
	}}
}

func (f *federation) python() client {
	p := lab.Program{Path: "/usr/bin/python3"}.Serve(f.T, "testdata/watch.py", f.agent.Addr, port, readToken)
	f.running = append(f.running, p)
	return client{name: "python-consul", look: func() (shares, error) {
		lines := strings.TrimSuffix(p.Output(f), "\n")
		return weighted(lines[strings.LastIndexByte(lines, '\n')+1:])
	}}
}

const job = `
job %[1]q {
  group "g" {
    task %[1]q {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["1h"]
      }
      template {
        destination = "local/out"
        change_mode = "noop"
        wait {
          min = "100ms"
          max = "1s"
        }
        data = <<END
%[2]s
END
      }
    }
  }
}`

const weightsTemplate = `{{ range services }}{{ if eq .Name "web" }}{{ range service .Name }}
{{ .Address }}={{ .Weights.Passing }}
{{ end }}{{ end }}{{ end }}`

// rendered reads the file of a weightsTemplate.
func rendered(file string) client {
	return client{name: "Nomad template", look: func() (shares, error) {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		return weighted(string(text))
	}}
}

// nomad starts Nomad for a port of the agent. It returns a function that runs a new job, and returns the file of its template.
func (f *federation) nomad(port string) func(name, template string) (file string) {
	// Templates take the token from the environment. A workload identity would give a local token, which gets no failover.
	nomad := lab.Program{Path: os.Getenv("NOMAD"), Env: []string{"CONSUL_HTTP_TOKEN=" + readToken}}
	data := f.TempDir()
	nomad.Serve(f.T, "agent", "-config="+lab.NomadConfig(f.T, data, `network_interface = "lo"`, f.agent.Addr+":"+port, readToken,
		"auto_advertise = false\nserver_auto_join = false\nclient_auto_join = false"))
	return func(name, template string) string {
		nomad.Insist(f.T, "job", "run", "-detach", lab.File(f.T, "job.hcl", fmt.Sprintf(job, name, template)))
		task := func() []string { return harness.Good(filepath.Glob(filepath.Join(data, "alloc/*", name)))(f.T) }
		f.Cleanup(func() { // A task outlives Nomad, and its directory has mounts.
			harness.Good(nomad.Try(context.Background(), "job", "stop", "-detach", "-purge", name))(f.T)
			harness.Within(f, time.Minute, "the removal of the task", func() error {
				_, err := nomad.Try(context.Background(), "system", "gc")
				if left := task(); err == nil && len(left) > 0 {
					return fmt.Errorf("%s is left", left)
				}
				return err
			})
		})
		harness.Await(f, "the task", func() bool { return len(task()) > 0 })
		return filepath.Join(task()[0], "local/out")
	}
}

const scrape = `
scrape_configs:
  - job_name: web
    consul_sd_configs: [{server: "%s:8500", token: %q, services: [web]}]`

// monitored starts a Prometheus on port 8500, and waits until it has discovered a backend.
func (f *federation) monitored(backend string) {
	f.Helper()
	address := harness.Loopback(f) + ":9090"
	p := lab.Program{Path: os.Getenv("PROMETHEUS")}.Serve(f.T, "--web.listen-address="+address, "--storage.tsdb.path="+f.TempDir(),
		"--config.file="+lab.File(f.T, "prometheus.yml", fmt.Sprintf(scrape, f.agent.Addr, readToken)))
	defer p.Kill(f)
	harness.Eventually(f, "Prometheus to discover "+backend, func(context.Context) error {
		targets, err := get("http://"+address+"/api/v1/targets?state=active", address)
		if err == nil && !strings.Contains(targets, `"instance":"`+backend+`:9000"`) {
			return fmt.Errorf("its targets are %s", targets)
		}
		return err
	})
}
