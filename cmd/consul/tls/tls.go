package tls

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/tlsx"
)

const (
	// authorityDays is the default lifetime of a CA, as in Consul: five years, because
	// all certificates must be replaced together with the CA.
	authorityDays = 1825
	// certificateDays is the default lifetime of a certificate, as in Consul.
	certificateDays = 365
	// certificateMode makes certificate files world-readable. Key files keep the private mode
	// that package durable sets.
	certificateMode fs.FileMode = 0o644
	// backdate makes certificates valid for machines whose clocks are slightly behind.
	backdate = time.Minute
)

func tlsCommand(a *command.App) *command.Command {
	return a.Parent("consul tls <subcommand> <subcommand> [options]", "Creates certificates for agents",
		"Creates a certificate authority and agent certificates as files. "+
			"The commands\ndo not need a running agent.\n\n    consul tls ca create\n    consul tls cert create -server\n    "+
			"consul tls cert create -client")
}

func tlsCACommand(a *command.App) *command.Command {
	return a.Parent("consul tls ca <subcommand> [options]", "Creates certificate authorities",
		"Creates the certificate authority that signs the certificates of all agents.\n\n    consul tls ca create")
}

func tlsCertCommand(a *command.App) *command.Command {
	return a.Parent("consul tls cert <subcommand> [options]", "Creates certificates",
		"Creates certificates that are signed by the certificate authority.\n\n    consul tls cert create -server\n"+
			"    consul tls cert create -client\n    consul tls cert create -cli")
}

func tlsCACreateCommand(a *command.App) *command.Command {
	c := a.New("consul tls ca create [options]", "Creates a certificate authority",
		"Creates a certificate authority in DOMAIN-agent-ca.pem and its key in\nDOMAIN-agent-ca-key.pem, "+
			"in the current directory. Existing files are not replaced.\nCopy DOMAIN-agent-ca.pem to every agent. "+
			"Keep the key in a safe place, not on agents.")
	days := c.Flags.Int("days", authorityDays, "Lifetime in days. Default: 1825.")
	domain := c.Flags.String("domain", "consul", "DNS domain of the cluster, also used as the file name prefix. Default: consul.")
	name := c.Flags.String("common-name", "", "Common name of the authority. Default: Consul Agent CA with a number.")
	cluster := c.Flags.String("cluster-id", "", "ID of the cluster, which adds a SPIFFE ID to the authority.")
	constrain := c.Flags.Bool("name-constraint", false,
		"Restrict the authority to names under localhost, -domain and -additional-name-constraint. "+
			"This cannot be changed later, so include the names that clients use for HTTPS.")
	var more command.List
	c.Flags.Var(&more, "additional-name-constraint", "Additional domain for -name-constraint. May be repeated.")
	c.Do = func(args []string) error {
		if err := cmp.Or(command.NoArguments(args), daysAndDomain(*days, *domain)); err != nil {
			return err
		}
		if len(more) > 0 && !*constrain {
			return command.Failure("-additional-name-constraint requires -name-constraint")
		}
		certFile, keyFile := *domain+"-agent-ca.pem", *domain+"-agent-ca-key.pem"
		for _, f := range []string{certFile, keyFile} {
			if exists(f) {
				return command.Failure("%s already exists.", f)
			}
		}
		from := time.Now().Add(-backdate)
		pair, err := tlsx.MintAuthority(tlsx.AuthorityRequest{
			CommonName: *name, Domain: *domain, ClusterID: *cluster, Constrain: *constrain, Permitted: more,
			NotBefore: from, NotAfter: time.Now().AddDate(0, 0, *days),
		})
		if err != nil {
			return command.Failure("Error creating CA: %v", err)
		}
		return savePair(c, certFile, keyFile, pair)
	}
	return c
}

func tlsCertCreateCommand(a *command.App) *command.Command {
	c := a.New("consul tls cert create [options]", "Creates a certificate",
		"Creates a CA-signed certificate and its private key in the current\ndirectory: "+
			"DC-server-DOMAIN-0.pem and DC-server-DOMAIN-0-key.pem, or with client\nor cli instead of server. "+
			"The lowest unused number is chosen.\n\nA server certificate is valid for server.DC.DOMAIN. "+
			"Anyone with its key can run a\nserver and read or change all data, so copy it to servers only.")
	server := c.Flags.Bool("server", false, "Create a certificate for a server.")
	client := c.Flags.Bool("client", false, "Create a certificate for a client agent.")
	person := c.Flags.Bool("cli", false, "Create a certificate for people and programs that call an agent.")
	r := tlsx.Request{}
	c.Flags.StringVar(&r.Datacenter, "dc", "dc1", "Datacenter. Default: dc1.")
	c.Flags.StringVar(&r.Domain, "domain", "consul", "DNS domain of the cluster. Default: consul.")
	c.Flags.StringVar(&r.Node, "node", "", "Node name of the server, which adds the name NODE.server.DC.DOMAIN. Only with -server.")
	ca := c.Flags.String("ca", "", "CA certificate file. Default: DOMAIN-agent-ca.pem.")
	key := c.Flags.String("key", "", "CA private key file. Default: DOMAIN-agent-ca-key.pem.")
	days := c.Flags.Int("days", certificateDays, "Lifetime in days. Default: 365.")
	var names, ips command.List
	c.Flags.Var(&names, "additional-dnsname", "Additional DNS name, besides localhost. May be repeated.")
	c.Flags.Var(&ips, "additional-ipaddress", "Additional IP address, besides 127.0.0.1 (which is omitted with -cli). May be repeated.")
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		var roles []tlsx.Role
		if *server {
			roles = append(roles, tlsx.Server)
		}
		if *client {
			roles = append(roles, tlsx.Client)
		}
		if *person {
			roles = append(roles, tlsx.CLI)
		}
		if len(roles) != 1 {
			return command.Failure("Please provide either -server, -client, or -cli")
		}
		r.Role = roles[0]
		return createCert(c, r, names, ips, *ca, *key, *days)
	}
	return c
}

func createCert(c *command.Command, r tlsx.Request, names, ips []string, ca, key string, days int) error {
	if r.Node != "" && r.Role != tlsx.Server {
		return command.Failure("-node requires -server")
	}
	if err := daysAndDomain(days, r.Domain); err != nil {
		return err
	}
	if !isLabel(r.Datacenter) || (r.Node != "" && !isLabel(r.Node)) {
		return command.Failure("-dc and -node must be names without dots, slashes and spaces")
	}
	for _, n := range names {
		if n = strings.TrimSpace(n); n != "" {
			r.DNSNames = append(r.DNSNames, n)
		}
	}
	for _, text := range ips {
		ip := net.ParseIP(strings.TrimSpace(text))
		if ip == nil {
			return command.Failure("-additional-ipaddress %q is not an IP address", text)
		}
		r.IPs = append(r.IPs, ip)
	}
	r.Domain = strings.ToLower(r.Domain)
	if ca == "" {
		ca = r.Domain + "-agent-ca.pem"
	}
	if key == "" {
		key = r.Domain + "-agent-ca-key.pem"
	}
	authority, err := readAuthority(ca, key)
	if err != nil {
		return err
	}
	r.NotBefore, r.NotAfter = time.Now().Add(-backdate), time.Now().AddDate(0, 0, days)
	pair, err := authority.Mint(r)
	if err != nil {
		return command.Failure("Error creating certificate: %v", err)
	}
	if r.Role == tlsx.Server {
		c.Say(serverWarning)
	}
	certFile, keyFile := freeNames(fmt.Sprintf("%s-%s-%s", r.Datacenter, r.Role, r.Domain))
	c.Say("==> Using %s and %s", ca, key)
	return savePair(c, certFile, keyFile, pair)
}

func readAuthority(ca, key string) (*tlsx.Authority, error) {
	certPEM, err := hclconf.ReadPEM(ca)
	if err != nil {
		return nil, command.Failure("Error reading CA: %v", err)
	}
	keyPEM, err := hclconf.ReadPEM(key)
	if err != nil {
		return nil, command.Failure("Error reading CA key: %v", err)
	}
	a, err := tlsx.ReadAuthority(tlsx.Pair{Cert: certPEM, Key: keyPEM})
	if err != nil {
		return nil, command.Failure("Error loading the CA from %s and %s: %v", ca, key, err)
	}
	return a, nil
}

// daysAndDomain validates -days and -domain.
func daysAndDomain(days int, domain string) error {
	switch {
	case days <= 0:
		return command.Failure("-days must be more than 0")
	case domain == "" || strings.ContainsAny(domain, "/ ") || strings.HasPrefix(domain, "."):
		return command.Failure("-domain %q is not a domain such as consul or example.com", domain)
	}
	return nil
}

func isLabel(s string) bool { return s != "" && !strings.ContainsAny(s, "./ ") }

func exists(file string) bool {
	_, err := os.Lstat(file)
	return !errors.Is(err, fs.ErrNotExist)
}

// freeNames returns the lowest-numbered certificate and key file names that are both unused.
func freeNames(base string) (certFile, keyFile string) {
	for i := 0; ; i++ {
		certFile, keyFile = fmt.Sprintf("%s-%d.pem", base, i), fmt.Sprintf("%s-%d-key.pem", base, i)
		if !exists(certFile) && !exists(keyFile) {
			return certFile, keyFile
		}
	}
}

// savePair writes a certificate and its key, or neither. Other users can never read the
// key file, not even briefly.
func savePair(c *command.Command, certFile, keyFile string, p tlsx.Pair) error {
	if err := durable.WriteFile(keyFile, p.Key); err != nil {
		return command.Failure("Error saving %s: %v", keyFile, err)
	}
	err := durable.WriteFile(certFile, p.Cert)
	if err == nil {
		err = os.Chmod(certFile, certificateMode)
	}
	if err != nil {
		return command.Failure("Error saving %s: %v", certFile, errors.Join(err, durable.Remove(keyFile)))
	}
	c.Say("==> Saved %s", certFile)
	c.Say("==> Saved %s", keyFile)
	return nil
}

// serverWarning is printed to standard output verbatim, because the conformance cases match it.
const serverWarning = `==> WARNING: Server Certificates grants authority to become a
    server and access all state in the cluster including root keys
    and all ACL tokens. Do not distribute them to production hosts
    that are not server nodes. Store them as securely as CA keys.`
