// Package proxy implements "consul connect proxy", which runs the built-in proxy for one service.
package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"
	"go.uber.org/zap"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/logx"
	"consul.internal/internal/metrics"
	"consul.internal/internal/sleep"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// drainTime is how long open connections get to finish at shutdown. It matches the agent's default.
	drainTime = 5 * time.Second
	// heartbeat is how often -register refreshes the proxy's TTL check. The TTL is three heartbeats.
	heartbeat = 10 * time.Second
)

func Commands() command.Set {
	return command.Set{"connect proxy": proxyCommand, "connect envoy": envoyCommand}
}

func proxyCommand(a *command.App) *command.Command {
	c := a.New("consul connect proxy [options]", "Runs the proxy of one service",
		`Runs the built-in proxy as a separate process until it is interrupted. The token needs
service:write for the service. Every local user can connect to its upstreams, unless it is
the sidecar of a service with connect.unit or connect.user.

    $ consul connect proxy -sidecar-for web
    $ consul connect proxy -service operator -upstream db:5432`).WithClient(true)
	var o options
	o.declare(c.Flags)
	c.Exclusive("service", "proxy-id")
	c.Exclusive("service", "sidecar-for")
	for _, other := range []string{"service", "proxy-id", "sidecar-for"} {
		c.Exclusive("bootstrap-file", other)
	}
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		cfg := api.DefaultConfig()
		if err := o.readBootstrap(cfg); err != nil {
			return command.Failure("==> Error preparing configuration: %s", err)
		}
		client, err := c.OpenWith(cfg)
		if err != nil {
			return err
		}
		logx.SurviveClosedOutput()
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process at once
		c.Say("==> Consul Connect proxy starting...")
		p := &process{options: o, client: client}
		if err := p.configure(ctx); err != nil {
			return command.Failure("==> Error preparing configuration: %s", err)
		}
		p.describe(c)
		if err := p.run(ctx, c); err != nil {
			return command.Failure("==> Error running the proxy: %s", err)
		}
		c.Say("Consul Connect proxy shutdown")
		return nil
	}
	return c
}

// process is one run of the command.
type process struct {
	options
	client     *api.Client
	svc        *catalog.Service
	local      definition.Sidecar
	hash       string // the registration's content hash; "" if configured by flags
	datacenter string
	log        *logx.Logger
}

func (p *process) configure(ctx context.Context) error {
	id, err := p.registeredID(p.client)
	switch {
	case err != nil:
		return err
	case id != "":
		return p.read(ctx, id)
	}
	if p.svc, err = p.fromFlags(); err != nil {
		return err
	}
	all, err := p.client.Catalog().Datacenters() // the local datacenter is listed first
	if len(all) > 0 {
		p.datacenter = all[0]
	}
	return err
}

// read fetches the proxy's registration. After the first call, it waits for a change using a
// blocking query.
func (p *process) read(ctx context.Context, id string) error {
	var got struct {
		catalog.Service
		Datacenter, ContentHash string
		Caller                  struct{ Unit, User string }
		DestinationPorts        catalog.ServicePorts
	}
	if _, err := p.client.Raw().Query("/v1/agent/service/"+id, &got, (&api.QueryOptions{WaitHash: p.hash}).WithContext(ctx)); err != nil {
		return err
	}
	if got.Kind != definition.KindProxy {
		return fmt.Errorf("the service %q is not a proxy; try -sidecar-for", id)
	}
	p.svc, p.hash, p.datacenter = &got.Service, got.ContentHash, got.Datacenter
	p.local = definition.Sidecar{Unit: got.Caller.Unit, User: got.Caller.User, Ports: got.DestinationPorts}
	return nil
}

func (p *process) describe(c *command.Command) {
	line := func(name, value string) { c.Say("%22s: %s", name, value) }
	if p.hash != "" {
		line("Configuration mode", "Agent API")
		if p.sidecarFor != "" {
			line("Sidecar for ID", p.sidecarFor)
		}
		line("Proxy ID", p.svc.ID)
		return
	}
	line("Configuration mode", "Flags")
	line("Service", p.service)
	for _, u := range definition.Upstreams(&p.svc.Proxy) {
		line("Upstream", u.Name+" => "+u.Address)
	}
	if p.listen == "" {
		line("Public listener", "Disabled")
	} else {
		line("Public listener", p.listen+" => "+p.serviceAddr)
	}
}

// run runs the proxy until ctx is done, then drains its connections.
func (p *process) run(ctx context.Context, c *command.Command) (err error) {
	c.Say("\n==> Log data will now stream in as it occurs:\n")
	if p.log, err = logx.New(logx.Config{Level: p.logLevel, JSON: p.logJSON, Name: "proxy"}, c.Out); err != nil {
		return err
	}
	defer p.log.Close()
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	src := &source{client: p.client, life: life, watches: map[string]*watch{}}
	defer src.wg.Wait()
	defer end()
	registry := metrics.New(metrics.DefaultConfig())
	if p.pprof != "" {
		l, err := net.Listen("tcp", p.pprof)
		if err != nil {
			return err
		}
		mux := http.NewServeMux()
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", metrics.ContentType)
			_, _ = w.Write(registry.PrometheusText())
		})
		server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
		defer server.Close()
		src.wg.Go(func() { _ = server.Serve(l) })
	}
	running := proxy.New(proxy.Config{Datacenter: p.datacenter},
		proxy.Deps{Source: src, Shares: src.shares, Log: p.log.Logger, Metrics: registry})
	src.changed = running.PolicyChanged
	defer running.Close()
	set := func() { running.Set(p.svc, p.local, func() string { return "" }) }
	set()
	if problems := running.Status(ctx).Sidecars[0].Problems; len(problems) > 0 {
		return fmt.Errorf("%s", problems[0])
	}
	if err := running.Open(ctx); err != nil {
		return err
	}
	switch {
	case p.register:
		err = p.stayRegistered(ctx)
	case p.hash != "":
		p.watchRegistration(ctx, set)
	default:
		<-ctx.Done()
	}
	draining, cancel := context.WithTimeout(life, drainTime)
	defer cancel()
	running.Drain(draining)
	return err
}

// watchRegistration watches the proxy's registration and calls set on each update until ctx is done.
func (p *process) watchRegistration(ctx context.Context, set func()) {
	for failed := false; ctx.Err() == nil; {
		err := p.read(ctx, p.svc.ID)
		if err == nil {
			set()
		} else if sleep.For(ctx, errorPause) && !failed {
			p.log.Warn("could not read the proxy's registration from the agent; retrying, and the last one stays in use", zap.Error(err))
		}
		failed = err != nil
	}
}

// stayRegistered keeps the proxy registered and healthy until ctx is done, then deregisters it.
func (p *process) stayRegistered(ctx context.Context) error {
	agent, svc := p.client.Agent(), p.svc
	reg := &api.AgentServiceRegistration{
		Kind: api.ServiceKindConnectProxy, ID: svc.ID, Name: svc.Name, Address: svc.Address, Port: svc.Port,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: p.service},
		Check: &api.AgentServiceCheck{
			CheckID: svc.ID + "-ttl", Name: "proxy heartbeat", TTL: (3 * heartbeat).String(), Status: api.HealthPassing,
		},
	}
	report := func() error {
		return cmp.Or(agent.ServiceRegister(reg), agent.UpdateTTL(reg.Check.CheckID, "", api.HealthPassing))
	}
	if err := report(); err != nil {
		return err
	}
	for sleep.For(ctx, heartbeat) {
		if agent.UpdateTTL(reg.Check.CheckID, "", api.HealthPassing) == nil {
			continue
		}
		if err := report(); err != nil {
			p.log.Warn("could not register the proxy; retrying", zap.Error(err))
		}
	}
	return agent.ServiceDeregister(svc.ID)
}
