package prometheus

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	client "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	sd "github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"gopkg.in/yaml.v2"

	"consul.internal/test/harness"
)

// config is a typical scrape configuration. Its targets are the passing instances of
// services with the tag metrics, on nodes of the kind app.
const config = `
consul_sd_configs:
  - server: "%s:8500"
    tags: [metrics]
    node_meta: {kind: app}
    refresh_interval: 100ms
relabel_configs:
  - source_labels: [__meta_consul_health]
    regex: passing
    action: keep
  - source_labels: [__meta_consul_service]
    target_label: job
`

type scrape struct {
	SD      []*sd.SDConfig    `yaml:"consul_sd_configs"`
	Relabel []*relabel.Config `yaml:"relabel_configs"`
}

// TestConsulSD checks that Prometheus discovers a service, removes the target when its
// check turns critical, adds it again, and removes it after the deregistration.
func TestConsulSD(t *testing.T) {
	var a harness.Agent
	a.Start(t, "-dev")
	a.AwaitLeader(t)
	consul, err := api.NewClient(&api.Config{Address: a.Addr + ":8500"})
	if err != nil {
		t.Fatal(err)
	}
	targets := discover(t, fmt.Sprintf(config, a.Addr))

	register := func(node, kind, service, status string, tags ...string) {
		t.Helper()
		if _, err := consul.Catalog().Register(&api.CatalogRegistration{
			Node: node, Address: "10.0.0.9", NodeMeta: map[string]string{"kind": kind},
			Service: &api.AgentService{Service: service, Port: 9100, Tags: tags},
			Checks:  api.HealthChecks{{CheckID: service, Name: service, ServiceID: service, Status: status}},
		}, nil); err != nil {
			t.Fatal(err)
		}
	}
	register("app-1", "app", "web", api.HealthPassing, "metrics", "v1")
	register("app-1", "app", "untagged", api.HealthPassing)
	register("db-1", "db", "elsewhere", api.HealthPassing, "metrics")
	targets.await("the passing service", "web 10.0.0.9:9100")
	register("app-1", "app", "web", api.HealthCritical, "metrics", "v1")
	targets.await("nothing once its check is critical")
	register("app-1", "app", "web", api.HealthPassing, "metrics", "v1")
	register("app-1", "app", "late", api.HealthPassing, "metrics")
	targets.await("both when it passes again", "late 10.0.0.9:9100", "web 10.0.0.9:9100")
	if _, err := consul.Catalog().Deregister(&api.CatalogDeregistration{Node: "app-1", ServiceID: "web"}, nil); err != nil {
		t.Fatal(err)
	}
	targets.await("the other one once it is deregistered", "late 10.0.0.9:9100")
}

// watch has the targets that Prometheus would scrape.
type watch struct {
	t       *testing.T
	updates chan []*targetgroup.Group
	relabel []*relabel.Config
	groups  map[string]*targetgroup.Group
}

// discover runs Prometheus's discovery with a configuration.
func discover(t *testing.T, text string) *watch {
	t.Helper()
	var cfg scrape
	if err := yaml.UnmarshalStrict([]byte(text), &cfg); err != nil {
		t.Fatal(err)
	}
	if len(cfg.SD) != 1 {
		t.Fatalf("%d discovery configurations", len(cfg.SD))
	}
	for _, rule := range cfg.Relabel {
		if err := rule.Validate(model.UTF8Validation); err != nil {
			t.Fatal(err)
		}
	}
	registry := client.NewRegistry()
	metrics := cfg.SD[0].NewDiscovererMetrics(registry, discovery.NewRefreshMetrics(registry))
	d, err := cfg.SD[0].NewDiscoverer(discovery.DiscovererOptions{Logger: slog.Default(), Metrics: metrics})
	if err != nil {
		t.Fatal(err)
	}
	w := &watch{t: t, updates: make(chan []*targetgroup.Group), relabel: cfg.Relabel, groups: map[string]*targetgroup.Group{}}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Run(ctx, w.updates)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return w
}

// await applies updates until the targets are those in want.
func (w *watch) await(what string, want ...string) {
	w.t.Helper()
	deadline := time.After(20 * time.Second) // much longer than any machine needs
	for {
		if got := w.targets(); slices.Equal(got, want) && len(w.groups) > 0 {
			return
		}
		select {
		case groups := <-w.updates:
			for _, g := range groups {
				w.groups[g.Source] = g
			}
		case <-deadline:
			w.t.Fatalf("waited in vain for %s: targets are %v, want %v", what, w.targets(), want)
		}
	}
}

// targets returns the targets that remain after relabelling, as "job address".
func (w *watch) targets() (out []string) {
	for _, g := range w.groups {
		for _, t := range g.Targets {
			b := labels.NewBuilder(labels.EmptyLabels())
			for _, set := range []model.LabelSet{g.Labels, t} {
				for name, value := range set {
					b.Set(string(name), string(value))
				}
			}
			if relabel.ProcessBuilder(b, w.relabel...) {
				out = append(out, b.Get("job")+" "+b.Get("__address__"))
			}
		}
	}
	slices.Sort(out)
	return out
}
