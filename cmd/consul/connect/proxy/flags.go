package proxy

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// options are the flags of consul connect proxy.
type options struct {
	proxyID, sidecarFor          string
	bootstrapFile                string
	service, listen, serviceAddr string
	upstreams                    []any
	register, logJSON            bool
	registerID, logLevel, pprof  string
}

func (o *options) declare(f *flag.FlagSet) {
	f.StringVar(&o.sidecarFor, "sidecar-for", "",
		"Run the sidecar proxy registered for the service with this ID. Can also be set with CONNECT_SIDECAR_FOR.")
	f.StringVar(&o.proxyID, "proxy-id", "", "ID of the registered proxy. Can also be set with CONNECT_PROXY_ID.")
	f.StringVar(&o.bootstrapFile, "bootstrap-file", "",
		"File from \"consul connect envoy -bootstrap\", with the proxy's ID and the agent's address. See docs/guides/nomad.md.")
	f.StringVar(&o.service, "service", "", "Name of the service, when the proxy is configured with flags.")
	f.Func("upstream",
		"With -service: upstream service and its local listener, as name:port or name:host:port; "+
			"name.query is a prepared query. May be repeated.", o.addUpstream)
	f.StringVar(&o.listen, "listen", "", "With -service: host:port for connections from the mesh.")
	f.StringVar(&o.serviceAddr, "service-addr", "", "With -listen: host:port of the local application.")
	f.BoolVar(&o.register, "register", false, "With -listen: register the proxy with the agent while it runs.")
	f.StringVar(&o.registerID, "register-id", "", "With -register: suffix for the proxy's service ID.")
	f.StringVar(&o.logLevel, "log-level", "INFO", "Log level.")
	f.BoolVar(&o.logJSON, "log-json", false, "Log in JSON.")
	f.StringVar(&o.pprof, "pprof-addr", "", "host:port on which to serve profiles (/debug/pprof) and Prometheus metrics (/metrics).")
}

func hostPort(text string) (string, int, error) {
	host, digits, err := net.SplitHostPort(text)
	port, _ := strconv.ParseUint(digits, 10, 32)
	if err != nil || port == 0 || port > 65535 {
		return "", 0, fmt.Errorf("%q is not host:port with a port from 1 to 65535", text)
	}
	return host, int(port), nil
}

func (o *options) addUpstream(text string) error {
	name, at, ok := strings.Cut(text, ":")
	if !ok || name == "" {
		return fmt.Errorf("Upstream value should be name:addr in %q", text)
	}
	if !strings.Contains(at, ":") {
		at = ":" + at
	}
	host, port, err := hostPort(at)
	kind := definition.UpstreamService
	if name, ok = strings.CutSuffix(strings.TrimSuffix(name, ".service"), ".query"); ok {
		kind = definition.UpstreamQuery
	}
	o.upstreams = append(o.upstreams, map[string]any{
		"DestinationType": kind, "DestinationName": name, "LocalBindAddress": host, "LocalBindPort": port,
	})
	return err
}

// registeredID returns the proxy's service ID on the agent, or "" if it is configured by flags.
func (o *options) registeredID(client *api.Client) (string, error) {
	if o.service+o.proxyID+o.sidecarFor == "" {
		o.proxyID, o.sidecarFor = os.Getenv("CONNECT_PROXY_ID"), os.Getenv("CONNECT_SIDECAR_FOR")
	}
	switch {
	case o.service != "":
		return "", nil
	case o.proxyID+o.sidecarFor == "":
		return "", errors.New("-service, -sidecar-for or -proxy-id must be specified so that proxy can configure itself")
	case o.register || o.listen+o.serviceAddr != "" || len(o.upstreams) > 0:
		return "", errors.New("-listen, -service-addr, -upstream and -register need -service")
	case o.proxyID != "":
		return o.proxyID, nil
	}
	all, err := client.Agent().Services()
	var ids []string
	for id, s := range all {
		if s.Kind == api.ServiceKindConnectProxy && s.Proxy != nil && strings.EqualFold(s.Proxy.DestinationServiceID, o.sidecarFor) {
			ids = append(ids, id)
		}
	}
	switch slices.Sort(ids); len(ids) {
	case 0:
		return "", cmp.Or(err, fmt.Errorf("No sidecar proxy registered for %s", o.sidecarFor))
	case 1:
		return ids[0], nil
	}
	return "", fmt.Errorf("More than one sidecar proxy registered for %s: use -proxy-id with one of %s",
		o.sidecarFor, strings.Join(ids, ", "))
}

// fromFlags returns the proxy that -service and its flags describe.
func (o *options) fromFlags() (svc *catalog.Service, err error) {
	svc = &catalog.Service{
		Kind: definition.KindProxy, Name: o.service + "-proxy",
		Proxy: catalog.Proxy{DestinationServiceName: o.service, Upstreams: o.upstreams},
	}
	svc.ID = strings.TrimSuffix(svc.Name+"-"+o.registerID, "-")
	switch {
	case o.listen == "" && o.register:
		return nil, errors.New("-register needs -listen")
	case o.listen == "":
		return svc, nil
	case o.serviceAddr == "":
		return nil, errors.New("-listen needs -service-addr, the address of the program")
	}
	if svc.Address, svc.Port, err = hostPort(o.listen); err != nil {
		return nil, fmt.Errorf("-listen: %w", err)
	}
	if svc.Proxy.LocalServiceAddress, svc.Proxy.LocalServicePort, err = hostPort(o.serviceAddr); err != nil {
		return nil, fmt.Errorf("-service-addr: %w", err)
	}
	svc.Proxy.Config = map[string]any{"bind_address": svc.Address}
	if net.ParseIP(svc.Address).IsUnspecified() {
		svc.Address = ""
	}
	return svc, nil
}
