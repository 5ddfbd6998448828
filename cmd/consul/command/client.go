package command

import (
	"cmp"
	"errors"
	"os"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/loopback"
)

// clientFlags are the flags of all commands that call an agent.
type clientFlags struct {
	addr, token, tokenFile               string
	caFile, caPath, certFile, keyFile    string
	tlsServerName, datacenter, namespace string
	partition                            string
	stale                                bool
	names                                map[string]bool
	packaged                             *identity.LocalSecret // see PackagedAgent
}

// WithClient registers the flags for connecting to an agent and returns c. If read is true, it
// also registers -datacenter and -stale.
func (c *Command) WithClient(read bool) *Command {
	f := &clientFlags{names: map[string]bool{}}
	c.client = f
	text := func(p *string, name, usage string) {
		c.Flags.StringVar(p, name, "", usage)
		f.names[name] = true
	}
	text(&f.addr, "http-addr",
		"Address of the agent: host:port, a URL, or unix:///path for a Unix socket. Can also be set with CONSUL_HTTP_ADDR. "+
			"Default: http://127.0.0.1:8500.")
	text(&f.token, "token", "ACL token to send. Can also be set with CONSUL_HTTP_TOKEN. Without one the agent uses its own default token.")
	text(&f.tokenFile, "token-file", "File that holds the ACL token. Can also be set with CONSUL_HTTP_TOKEN_FILE.")
	text(&f.caFile, "ca-file", "CA file for verifying the agent's certificate. Can also be set with CONSUL_CACERT.")
	text(&f.caPath, "ca-path", "Directory of CA files for verifying the agent's certificate. Can also be set with CONSUL_CAPATH.")
	text(&f.certFile, "client-cert", "Client certificate file, if the agent requires one. Can also be set with CONSUL_CLIENT_CERT.")
	text(&f.keyFile, "client-key", "Private key file for the client certificate. Can also be set with CONSUL_CLIENT_KEY.")
	text(&f.tlsServerName, "tls-server-name", "Name expected in the agent's certificate. Can also be set with CONSUL_TLS_SERVER_NAME.")
	text(&f.namespace, "namespace", "Must be default, the only namespace.")
	text(&f.partition, "partition", "Must be default, the only partition.")
	if read {
		text(&f.datacenter, "datacenter", "Datacenter to query. Default: the agent's.")
		c.Flags.BoolVar(&f.stale, "stale", false, "Accept an answer from any server, which may be slightly behind the leader.")
		f.names["stale"] = true
	}
	c.Exclusive("token", "token-file")
	c.Exclusive("ca-file", "ca-path")
	return c
}

// Open returns an API client. Flags take precedence over the environment.
func (c *Command) Open() (*api.Client, error) { return c.OpenWith(api.DefaultConfig()) }

// OpenWith is like Open but applies the flags to cfg, so that the caller can inspect the resulting
// address, token and transport. cfg must have a transport, as that of api.DefaultConfig does.
func (c *Command) OpenWith(cfg *api.Config) (*api.Client, error) {
	for _, o := range []struct {
		to   *string
		from string
	}{
		{&cfg.Address, c.client.addr}, {&cfg.Token, c.client.token}, {&cfg.TokenFile, c.client.tokenFile},
		{&cfg.TLSConfig.CAFile, c.client.caFile}, {&cfg.TLSConfig.CAPath, c.client.caPath},
		{&cfg.TLSConfig.CertFile, c.client.certFile}, {&cfg.TLSConfig.KeyFile, c.client.keyFile},
		{&cfg.TLSConfig.Address, c.client.tlsServerName}, {&cfg.Datacenter, c.client.datacenter},
		{&cfg.Namespace, c.client.namespace}, {&cfg.Partition, c.client.partition}, // the agent rejects any value but "default"
	} {
		if o.from != "" {
			*o.to = o.from
		}
	}
	cfg.Transport.DialContext = loopback.IPv4First(cfg.Transport.DialContext)
	own := localSecretSender{dir: ownIdentityDir(cfg, c.client.token)}
	if cfg.TokenFile == RootTokenFile || (cfg.TokenFile == "" && cfg.Token == "") {
		renewSavedToken(RootTokenFile, IdentityDir)
	}
	if c.client.token == "" && cfg.TokenFile != "" {
		var err error
		if cfg.Token, err = hclconf.ReadToken(cfg.TokenFile); err != nil {
			return nil, Failure("Error connecting to Consul agent: Error loading token file %s : %s", cfg.TokenFile, err)
		}
	}
	useOwnAgent(cfg, own.dir, c.client.addr != "" || os.Getenv(api.HTTPAddrEnvName) != "")
	c.useSavedToken(cfg, RootTokenFile, IdentityDir)
	// Hide the token file from the API client. It would read the file again, and would let CONSUL_HTTP_TOKEN_FILE override -token.
	defer unsetEnv(api.HTTPTokenFileEnvName)()
	cfg.TokenFile = ""
	if c.client.caPath != "" { // keep a CA file in the environment from overriding -ca-path
		defer unsetEnv(api.HTTPCAFile)()
		cfg.TLSConfig.CAFile = ""
	}
	// Read the PEM files here, because the API client does not support byte order marks or UTF-16. Unreadable files are left for
	// the client to report.
	t := &cfg.TLSConfig
	if ca, _ := hclconf.ReadPEM(t.CAFile); len(ca) > 0 {
		defer unsetEnv(api.HTTPCAFile)()
		t.CAFile, t.CAPem = "", ca
	}
	cert, _ := hclconf.ReadPEM(t.CertFile)
	if key, _ := hclconf.ReadPEM(t.KeyFile); len(cert) > 0 && len(key) > 0 {
		defer unsetEnv(api.HTTPClientCert)()
		defer unsetEnv(api.HTTPClientKey)()
		t.CertFile, t.KeyFile, t.CertPEM, t.KeyPEM = "", "", cert, key
	}
	cfg.Transport = cmp.Or(c.Transport, cfg.Transport)
	client, err := api.NewClient(cfg)
	if err != nil {
		return nil, Failure("Error connecting to Consul agent: %s", err)
	}
	own.RoundTripper, own.proxy = cfg.HttpClient.Transport, cfg.Transport.Proxy
	cfg.HttpClient.Transport = &warningPrinter{RoundTripper: datacenterNoter{refusalNoter{own, c}, c}, app: c.App}
	if secret, err := identity.LoadLocalSecret(IdentityDir); err == nil && secret.IsFor(cfg.Address) {
		c.client.packaged = secret
	}
	c.hidden = &hiddenResults{RoundTripper: cfg.HttpClient.Transport, own: own}
	cfg.HttpClient.Transport = ParameterTransport{c.hidden}
	c.idle = append(c.idle, cfg.Transport)
	return client, nil
}

// PackagedAgent describes the agent that the last call to Open connected to, if root connected to the packaged agent on an enrolled
// machine. Otherwise it returns nil.
func (c *Command) PackagedAgent() *identity.LocalSecret { return c.client.packaged }

// unsetEnv removes an environment variable and returns a function that restores it, so that child
// processes still inherit the variable.
func unsetEnv(name string) (restore func()) {
	value, ok := os.LookupEnv(name)
	if !ok {
		return func() {}
	}
	_ = os.Unsetenv(name) // the name is valid
	return func() { _ = os.Setenv(name, value) }
}

// Query returns read options based on the -datacenter and -stale flags.
func (c *Command) Query() *api.QueryOptions {
	return &api.QueryOptions{Datacenter: c.client.datacenter, AllowStale: c.client.stale}
}

// Write returns write options based on the -datacenter flag.
func (c *Command) Write() *api.WriteOptions {
	return &api.WriteOptions{Datacenter: c.client.datacenter}
}

// HTTPStatus returns the status with which an agent has refused a request, or 0 for any other error.
func HTTPStatus(err error) int {
	status, _ := errors.AsType[api.StatusError](err)
	return status.Code
}

// ErrNoRoute explains status 404 from a route that every supported release has, and that Consul lacks.
var ErrNoRoute = errors.New("the agent or a server runs Consul or an unsupported release: check -http-addr, or see docs/guides/upgrade.md")
