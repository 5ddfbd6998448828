package services

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/configs"
	"consul.internal/internal/fields"
	"consul.internal/model/definition"
	"consul.internal/model/preview"
)

func servicesCommand(a *command.App) *command.Command {
	return a.Parent("consul services <subcommand> [options] [args]", "Registers and deregisters services at the agent",
		`Registers and deregisters services with the agent. The agent keeps them across
restarts, like services that are registered over HTTP.

    $ consul services register web.hcl
    $ consul services register -name=web -port=80
    $ consul services deregister web.hcl
    $ consul services deregister -id=web`)
}

// serviceFlags are the flags that describe one service.
type serviceFlags struct {
	kind, id, name, address, socket string
	port                            int
	meta                            command.Map
	tags                            command.List
	tagged                          command.Map
}

func servicesRegisterCommand(a *command.App) *command.Command {
	c := a.New("consul services register [options] [FILE...]", "Registers services",
		"Registers the services in definition files (HCL or JSON, as in the agent's\nconfiguration), "+
			"or one service that the flags describe.").WithClient(false)
	var f serviceFlags
	c.Flags.StringVar(&f.kind, "kind", "", "Kind of the service. Default: an ordinary service.")
	c.Flags.StringVar(&f.id, "id", "", "ID of the service. Default: its name.")
	c.Flags.StringVar(&f.name, "name", "", "Name of the service.")
	c.Flags.StringVar(&f.address, "address", "", "Address of the service. Default: the node's address.")
	c.Flags.IntVar(&f.port, "port", 0, "Port of the service.")
	c.Flags.StringVar(&f.socket, "socket", "", "Path of the service's Unix socket, instead of an address and a port.")
	c.Flags.Var(&f.meta, "meta", "Metadata as key=value. May be repeated.")
	c.Flags.Var(&f.tags, "tag", "Tag. May be repeated.")
	c.Flags.Var(&f.tagged, "tagged-address", "Tagged address, such as wan=192.0.2.1:80. May be repeated.")
	external := c.Flags.Bool("external", false, "Register the services of the files in the catalog, each on a node without an agent. "+
		"Agents with external_checks.enabled run their checks.")
	probe := c.Flags.Bool("probe", false, "With -external: also have the service's address pinged.")
	c.Requires("probe", "external")
	gate := dryrun.NeverAsking(c)
	c.Do = func(args []string) error {
		switch {
		case *external && (f.any() || len(args) == 0):
			return command.Failure("-external takes its services from files: name at least one, " +
				"and leave out the flags that describe a service.")
		case *external:
			return registerExternal(c, gate, args, *probe)
		}
		services, err := f.registrations(args)
		if err != nil {
			return err
		}
		if gate.Dry {
			for _, s := range services {
				c.Say("Would register service: %s", s.Name)
			}
			return gate.End()
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		for _, s := range services {
			if err := client.Agent().ServiceRegister(s); err != nil {
				return command.Failure("Error registering service %q: %s", s.Name, err)
			}
			c.Say("Registered service: %s", s.Name)
		}
		return nil
	}
	return c
}

func (f *serviceFlags) any() bool {
	return f.kind+f.id+f.name+f.address+f.socket != "" || f.port != 0 || len(f.meta)+len(f.tags)+len(f.tagged) > 0
}

// registrations returns the services in files, or the one that the flags describe.
func (f *serviceFlags) registrations(files []string) ([]*api.AgentServiceRegistration, error) {
	switch {
	case len(files) > 0 && f.any():
		return nil, errors.New("Service registration requires arguments or -id, not both.")
	case len(files) > 0:
		return fileRegistrations(files)
	case !f.any():
		return nil, errors.New("Service registration requires at least one argument or flags.")
	case f.name == "":
		return nil, errors.New("Service registration requires -name.")
	}
	tagged, err := taggedAddresses(f.tagged)
	if err != nil {
		return nil, err
	}
	return []*api.AgentServiceRegistration{{
		Kind: api.ServiceKind(f.kind), ID: f.id, Name: f.name, Tags: f.tags, Port: f.port, Address: f.address,
		SocketPath: f.socket, Meta: f.meta, TaggedAddresses: tagged,
	}}, nil
}

// taggedAddresses parses addresses such as 192.0.2.1:80, [2001:db8::1]:80 and 192.0.2.1.
// A missing port becomes 0, which means the service's port.
func taggedAddresses(in command.Map) (map[string]api.ServiceAddress, error) {
	if len(in) == 0 {
		return nil, nil
	}
	out := map[string]api.ServiceAddress{}
	for tag, text := range in {
		addr, port := text, 0
		if i := strings.LastIndexByte(text, ':'); i >= 0 && (strings.Count(text, ":") == 1 || strings.Contains(text, "]:")) {
			n, err := strconv.ParseUint(text[i+1:], 10, 16)
			if err != nil {
				return nil, fmt.Errorf("-tagged-address %s=%s: the port must be a number from 0 to 65535", tag, text)
			}
			addr, port = text[:i], int(n)
		}
		out[tag] = api.ServiceAddress{Address: strings.Trim(addr, "[]"), Port: port}
	}
	return out, nil
}

// fileServices reads service definition files and validates them as the agent does. It sets
// Dev and CheckOnly to skip validating settings that only a running agent needs.
func fileServices(files []string) (*definition.Set, error) {
	settings, _, err := configs.Resolve(&configs.Input{Files: files, Dev: true, CheckOnly: true, LocalOnly: true}, configs.SystemHost())
	if err != nil {
		return nil, fmt.Errorf("Error: %w", err)
	}
	if len(settings.Definitions.Services) == 0 {
		return nil, fmt.Errorf("Error: no service in %s: the files need a service block", strings.Join(files, ", "))
	}
	return &settings.Definitions.Set, nil
}

// fileRegistrations reads service definition files and converts the services to the API client's type.
func fileRegistrations(files []string) ([]*api.AgentServiceRegistration, error) {
	set, err := fileServices(files)
	if err != nil {
		return nil, err
	}
	var out []*api.AgentServiceRegistration
	for i := range set.Services {
		reg, err := registration(&set.Services[i])
		if err != nil {
			return nil, fmt.Errorf("Error: %w", err)
		}
		out = append(out, reg)
	}
	return out, nil
}

func servicesDeregisterCommand(a *command.App) *command.Command {
	c := a.New("consul services deregister [options] [FILE...]", "Deregisters services",
		"Deregisters the service with the given ID, or the services in definition files, from the\nagent.").WithClient(false)
	id := c.Flags.String("id", "", "ID of the service.")
	external := c.Flags.Bool("external", false, "Deregister services that were registered with -external, and their nodes.")
	gate := dryrun.ForNames(c)
	c.Narrowing("id")
	c.Do = func(args []string) error {
		type target struct{ id, name string }
		var targets []target
		switch {
		case len(args) > 0 && *id != "":
			return command.Failure("Service deregistration requires arguments or -id, not both.")
		case len(args) > 0:
			services, err := fileRegistrations(args)
			if err != nil {
				return err
			}
			for _, s := range services {
				targets = append(targets, target{cmp.Or(s.ID, s.Name), s.Name})
			}
		case *id != "":
			targets = []target{{*id, ""}}
		default:
			return command.Failure("Service deregistration requires at least one argument or -id.")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		instances := make([]preview.Instance, len(targets))
		for i, t := range targets {
			instances[i].ServiceID = t.id
			if *external {
				instances[i].Node = externalNode(t.id)
			}
		}
		if proceed, err := gate.Check(client.Raw(), preview.Change{Deregister: instances}); !proceed {
			return err
		}
		deregister := client.Agent().ServiceDeregister
		if *external {
			deregister = func(id string) error { return deregisterExternal(client, id) }
		}
		for _, t := range targets {
			if err := deregister(t.id); err != nil {
				return command.Failure("Error deregistering service %q: %s", cmp.Or(t.name, t.id), err)
			}
			c.Say("Deregistered service: %s", t.id)
		}
		return nil
	}
	return c
}

// proxyFields describes where the API client's type would drop a field that the agent refuses.
type proxyFields struct {
	Upstreams []api.Upstream `unknown:"refuse"`
}

// registration converts a service definition from a file to the API client's type.
func registration(d *definition.Service) (*api.AgentServiceRegistration, error) {
	reg := &api.AgentServiceRegistration{
		Kind: api.ServiceKind(d.Kind), ID: d.ID, Name: d.Name, Tags: d.Tags, Port: d.Port, Address: d.Address,
		SocketPath: d.SocketPath, EnableTagOverride: d.EnableTagOverride, Meta: d.Meta,
	}
	for tag, addr := range d.TaggedAddresses {
		if reg.TaggedAddresses == nil {
			reg.TaggedAddresses = map[string]api.ServiceAddress{}
		}
		reg.TaggedAddresses[tag] = api.ServiceAddress{Address: addr.Address, Port: addr.Port}
	}
	for _, p := range d.Ports {
		reg.Ports = append(reg.Ports, api.ServicePort{Name: p.Name, Port: p.Port, Default: p.Default})
	}
	if d.Weights != nil {
		w := d.SRVWeights()
		reg.Weights = &api.AgentWeights{Passing: w.Passing, Warning: w.Warning}
	}
	if d.Locality != nil {
		reg.Locality = &api.Locality{Region: d.Locality.Region, Zone: d.Locality.Zone}
	}
	if d.Connect.Unit+d.Connect.User != "" {
		return nil, fmt.Errorf("service %q: connect.unit and connect.user must be in the agent's own configuration", d.Name)
	}
	if d.Connect != (definition.Connect{}) {
		reg.Connect = &api.AgentServiceConnect{Native: d.Connect.Native}
	}
	if given := d.Connect.SidecarService; given != nil {
		car := *given
		car.Kind = definition.KindProxy
		var err error
		if reg.Connect.SidecarService, err = registration(&car); err != nil {
			return nil, err
		}
	}
	if d.Kind != "" { // ordinary services have no Proxy
		raw, err := json.Marshal(d.Proxy)
		if err != nil {
			return nil, err
		}
		_, unknown := fields.Of[proxyFields](fields.Decoded).Check(raw)
		if err := cmp.Or(json.Unmarshal(raw, &reg.Proxy), unknown); err != nil {
			return nil, fmt.Errorf("service %q: proxy: %w", d.Name, err)
		}
	}
	for i := range d.Checks {
		check, err := checkRegistration(&d.Checks[i])
		if err != nil {
			return nil, fmt.Errorf("service %q: check %q: %w", d.Name, d.Checks[i].Name, err)
		}
		reg.Checks = append(reg.Checks, check)
	}
	return reg, nil
}

func checkRegistration(d *definition.Check) (*api.AgentServiceCheck, error) {
	if d.OSService != "" {
		return nil, errors.New("os_service checks must be in the agent's own configuration")
	}
	return &api.AgentServiceCheck{
		CheckID: d.ID, Name: d.Name, Args: d.Args, DockerContainerID: d.DockerContainerID, Shell: d.Shell,
		Interval: durationString(d.Interval), Timeout: durationString(d.Timeout), TTL: durationString(d.TTL),
		HTTP: d.HTTP, Header: d.Header, Method: d.Method, Body: d.Body,
		TCP: d.TCP, TCPUseTLS: d.TCPUseTLS, UDP: d.UDP, Status: string(d.Status), Notes: d.Notes,
		TLSServerName: d.TLSServerName, TLSSkipVerify: d.TLSSkipVerify, GRPC: d.GRPC, GRPCUseTLS: d.GRPCUseTLS,
		H2PING: d.H2PING, H2PingUseTLS: d.H2PING != "" && d.H2TLS(), AliasNode: d.AliasNode, AliasService: d.AliasService,
		SuccessBeforePassing: d.SuccessBeforePassing, FailuresBeforeWarning: d.FailuresBeforeWarning,
		FailuresBeforeCritical: d.FailuresBeforeCritical, DeregisterCriticalServiceAfter: durationString(d.DeregisterCriticalServiceAfter),
	}, nil
}

// durationString formats a duration for the API. It returns "" for 0.
func durationString(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}
