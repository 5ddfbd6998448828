package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
)

// config holds the flags and the environment.
type config struct {
	rules
	node                      string
	criticalAfter             time.Duration
	leaseNamespace, leaseName string
	kubeconfig, listen        string
	consul                    agent
	tls                       consulhttp.TLS
	log                       logx.Config
}

// rules say which services are registered, and how.
type rules struct {
	defaultSync, clusterIP, balancerEndpoints, namespaceSuffix bool

	prefix, tag   string
	allow, deny   []string // namespaces; "*" is all
	nodeAddresses []string // node address types for NodePort services, in order of preference
}

func parseConfig(args []string, getenv func(string) string, usage io.Writer) (*config, error) {
	c := &config{log: logx.Config{Name: "kubernetes"}}
	f := flag.NewFlagSet("consul-kubernetes", flag.ContinueOnError)
	f.SetOutput(usage)
	list := func(to *[]string) func(string) error {
		return func(s string) error {
			*to = append(*to, strings.Split(s, ",")...)
			return nil
		}
	}
	address := f.String("http-addr", cmp.Or(getenv("CONSUL_HTTP_ADDR"), "127.0.0.1:8500"), "`address` of an agent's HTTP API")
	f.StringVar(&c.consul.tokenFile, "token-file", getenv("CONSUL_HTTP_TOKEN_FILE"), "`file` with the ACL token, read for each request")
	f.StringVar(&c.kubeconfig, "kubeconfig", "", "`file` with the cluster; default is $KUBECONFIG, ~/.kube/config or the pod's account")
	f.StringVar(&c.node, "consul-node-name", "k8s-sync", "`name` of this cluster's node in the catalog")
	f.DurationVar(&c.criticalAfter, "critical-after", 15*time.Minute, "time without heartbeats until instances turn critical; 0 is never")
	lease := f.String("lease", "consul-kubernetes/consul-kubernetes", "`namespace/name` of the Lease that elects the active copy")
	f.StringVar(&c.listen, "listen", "", "`address` for /health and /metrics, such as :8080")
	f.BoolVar(&c.defaultSync, "k8s-default-sync", true, "register services without the annotation service-sync")
	f.Func("allow-k8s-namespace", "register only this `namespace`; may be repeated (default *)", list(&c.allow))
	f.Func("deny-k8s-namespace", "never register this `namespace`; may be repeated (default kube-system,kube-public)", list(&c.deny))
	f.BoolVar(&c.clusterIP, "sync-clusterip-services", true, "register ClusterIP and headless services")
	f.BoolVar(&c.balancerEndpoints, "sync-lb-services-endpoints", false, "register the pods of LoadBalancer services")
	nodePort := f.String("node-port-sync-type", "ExternalFirst", "address of a node: ExternalFirst, ExternalOnly or InternalOnly")
	f.BoolVar(&c.namespaceSuffix, "add-k8s-namespace-suffix", false, "append -NAMESPACE to names that no annotation gives")
	f.StringVar(&c.prefix, "consul-service-prefix", "", "`text` before names that no annotation gives")
	f.StringVar(&c.tag, "consul-k8s-tag", "k8s", "`tag` of all instances")
	f.StringVar(&c.log.Level, "log-level", "info", "debug, info, warn or error")
	f.BoolVar(&c.log.JSON, "log-json", false, "log in JSON")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if c.allow == nil {
		c.allow = []string{"*"}
	}
	if c.deny == nil {
		c.deny = []string{"kube-system", "kube-public"}
	}
	c.nodeAddresses = map[string][]string{
		"ExternalFirst": {"ExternalIP", "InternalIP"}, "ExternalOnly": {"ExternalIP"}, "InternalOnly": {"InternalIP"},
	}[*nodePort]
	c.leaseNamespace, c.leaseName, _ = strings.Cut(*lease, "/")
	c.tls = consulhttp.TLS{
		CAFile: getenv("CONSUL_CACERT"), CertFile: getenv("CONSUL_CLIENT_CERT"), KeyFile: getenv("CONSUL_CLIENT_KEY"),
		ServerName: getenv("CONSUL_TLS_SERVER_NAME"),
	}
	if secure, _ := strconv.ParseBool(getenv("CONSUL_HTTP_SSL")); secure && !strings.Contains(*address, "://") {
		*address = "https://" + *address
	}
	url, err := consulhttp.ParseAddress(*address)
	c.consul.client = consulhttp.Client{URL: url, Token: strings.TrimSpace(getenv("CONSUL_HTTP_TOKEN")), MaxAnswer: maxAnswer}
	notNamespace := func(s string) bool { return s != "*" && s != "" && !catalog.ValidDNSLabel(s) }
	switch {
	case f.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q: write flags as -name=value", f.Arg(0))
	case err != nil:
		return nil, fmt.Errorf("-http-addr: %w", err)
	case !catalog.ValidDNSLabel(c.node):
		return nil, fmt.Errorf("-consul-node-name is %q: %s", c.node, labelRule)
	case !catalog.ValidDNSName(c.tag):
		return nil, fmt.Errorf("-consul-k8s-tag is %q: %s", c.tag, labelRule)
	case !catalog.ValidDNSLabel(c.prefix + "a"):
		return nil, fmt.Errorf("-consul-service-prefix is %q: %s", c.prefix, labelRule)
	case c.criticalAfter != 0 && c.criticalAfter < catalog.HeartbeatStaleAfter:
		return nil, fmt.Errorf("-critical-after is %v: give at least %v, or 0 for never", c.criticalAfter, catalog.HeartbeatStaleAfter)
	case !catalog.ValidDNSLabel(c.leaseNamespace) || !catalog.ValidDNSName(c.leaseName):
		return nil, fmt.Errorf("-lease is %q: write NAMESPACE/NAME", *lease)
	case c.nodeAddresses == nil:
		return nil, fmt.Errorf("-node-port-sync-type is %q: use ExternalFirst, ExternalOnly or InternalOnly", *nodePort)
	case slices.ContainsFunc(slices.Concat(c.allow, c.deny), notNamespace):
		return nil, errors.New("-allow-k8s-namespace and -deny-k8s-namespace take complete namespace names, or *")
	}
	return c, nil
}
