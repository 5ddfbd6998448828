package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/gossip"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/model/generic"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// existingAgent is an agent that was set up by hand.
type existingAgent struct {
	*configs.Settings
	lan, wan []string // its gossip keys
}

func (s *setup) readExisting() (*existingAgent, error) {
	settings, _, err := s.settings()
	if err != nil {
		return nil, err
	}
	a := &existingAgent{Settings: settings}
	if a.lan, err = gossipKeys(settings, "local.keyring"); err != nil {
		return nil, err
	}
	if a.wan, err = gossipKeys(settings, "remote.keyring"); err != nil {
		return nil, err
	}
	switch {
	case a.Paths.IdentityDir != "": // it is enrolled again, and may have dropped its former certificate and key
	case !a.ACL.Enabled:
		return nil, errors.New("-existing needs a cluster with ACLs: turn them on as docs/guides/acl.md says")
	case !a.TLS.InternalRPC.VerifyOutgoing:
		return nil, errors.New("-existing needs a cluster with TLS and verify_outgoing: turn them on as docs/guides/tls.md says")
	case len(a.lan) == 0:
		return nil, errors.New(`-existing needs a cluster with a gossip key: see "Encrypting gossip" in docs/guides/cluster-by-hand.md`)
	}
	return a, cmp.Or(trust.CheckName(a.Node.Name), s.checkWritable())
}

// gossipKeys returns the keys in a keyring file, or else the key in the configuration.
func gossipKeys(s *configs.Settings, file string) (keys []string, _ error) {
	path := filepath.Join(s.Paths.DataDir, "serf", file)
	if !exists(path) {
		return strings.Fields(s.Gossip.Key), nil
	}
	raw, err := gossip.ReadKeyring(path)
	for _, key := range raw {
		keys = append(keys, gossip.EncodeKey(key))
	}
	return keys, err
}

// client connects to the agent. Flags and the environment win over the agent's configured address and token.
func (s *setup) client(settings *configs.Settings) (*api.Client, error) {
	cfg := api.DefaultConfig()
	if os.Getenv(api.HTTPAddrEnvName) == "" && s.Flags.Lookup("http-addr").Value.String() == "" {
		cfg.Address, cfg.Token = cmp.Or(httpAddress(settings), cfg.Address), cmp.Or(cfg.Token, settings.ACL.Tokens.Agent)
		cfg.Transport = command.OwnAgentTransport("the token", settings.Paths.DataDir)
	}
	return s.OpenWith(cfg)
}

// saveExisting preserves the file from an earlier enrolment. It saves no token, because root's scripts may rely on the default token.
func (s *setup) saveExisting(id *trust.Identity) error {
	if exists(s.configFile()) {
		return s.saveIdentity(id)
	}
	return s.save(fmt.Sprintf("identity_dir = %q\n", s.identityDir), id)
}

// adopt hands the cluster's CA to this server.
func (r *initRun) adopt() error {
	a, err := r.readExisting()
	if err != nil {
		return err
	}
	if err := r.checkFirst(a); err != nil {
		return err
	}
	authority, err := r.readAuthority()
	if err != nil {
		return err
	}
	id, err := trust.Found(trust.Founder{
		Name: a.Node.Name, Datacenter: a.Node.Datacenter, Domain: strings.ToLower(strings.Trim(a.DNS.Domain, ".")),
		Authority: authority, LAN: a.lan, WAN: a.wan,
	}, time.Now())
	if err != nil {
		return err
	}
	if err := r.checkTrusted(a, id); err != nil {
		return err
	}
	if err := r.saveProgress(progress{}); err != nil {
		return err
	}
	return r.saveExisting(id)
}

// checkFirst returns an error unless the agent is a server of the primary datacenter, and no machine is enrolled yet.
func (r *initRun) checkFirst(a *existingAgent) error {
	client, err := r.client(a.Settings)
	if err != nil {
		return err
	}
	var primary rpc.PrimaryStatus
	var machines []generic.Object
	if _, err = client.Raw().Query("/v1/operator/federation/primary", &primary, nil); err == nil {
		_, err = client.Raw().Query("/v1/"+trust.KindMachines, &machines, nil)
	}
	switch {
	case err != nil:
		return fmt.Errorf("could not ask the cluster (%w): all servers must run this release, and the token needs operator:write", err)
	case len(machines) > 0:
		return errors.New(`the cluster has enrolled machines already: run "consul enroll -existing" here`)
	case !a.Server.Enabled || primary.Datacenter != a.Node.Datacenter:
		return fmt.Errorf("this agent is not a server of the primary datacenter %s: run the command on a server there", primary.Datacenter)
	}
	return nil
}

func (r *initRun) readAuthority() (*trust.Issuer, error) {
	cert, certErr := hclconf.ReadPEM(r.caFile)
	key, keyErr := hclconf.ReadPEM(r.keyFile)
	pair, err := tls.X509KeyPair(cert, key)
	if err = cmp.Or(certErr, keyErr, err); err != nil {
		return nil, fmt.Errorf("could not read the CA (%w): give its certificate with -ca, and its unencrypted key with -key", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	return &trust.Issuer{Cert: pair.Certificate[0], Key: der}, err
}

// checkTrusted returns an error if agents that use the current CA files would refuse this server's new certificate.
func (r *initRun) checkTrusted(a *existingAgent, id *trust.Identity) error {
	files := []string{a.TLS.InternalRPC.CAFile}
	entries, _ := os.ReadDir(a.TLS.InternalRPC.CAPath) // only one of the keys is set
	for _, e := range entries {
		files = append(files, filepath.Join(a.TLS.InternalRPC.CAPath, e.Name()))
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, file := range files {
		text, _ := hclconf.ReadAgentPEM(file) // the verification fails without the file
		options.Roots.AppendCertsFromPEM(text)
	}
	chain, err := x509.ParseCertificates(slices.Concat(id.Chain...))
	if err != nil {
		return err
	}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return fmt.Errorf("the agents do not trust %s (%w): use the CA in their ca_file, or an intermediate that it has signed", r.caFile, err)
	}
	return nil
}

// move enrols an agent that is in the cluster already.
func (r *enrollRun) move(ctx context.Context) error {
	a, err := r.readExisting()
	if err != nil {
		return err
	}
	code, err := r.invitationFor(a)
	if err != nil {
		return err
	}
	if !a.Server.Enabled && code.Datacenter != a.Node.Datacenter {
		return fmt.Errorf("the invitation is for datacenter %s: create one with -datacenter=%s", code.Datacenter, a.Node.Datacenter)
	}
	e, err := r.apply(ctx, identity.Application{Code: code, Name: a.Node.Name, LAN: a.lan})
	if err != nil {
		return err
	}
	if _, err := a.WithIdentity(e.Identity); err != nil {
		return errors.Join(fmt.Errorf(`the invitation has enrolled %s, which does not match this agent: undo that with "consul revoke", `+
			"and create an invitation for the agent's role and datacenter", describe(&e.Identity.Self)), durable.Remove(r.progressFile))
	}
	return r.saveExisting(e.Identity)
}

// invitationFor returns the user's invitation. If the user gave no invitation, a client agent requests one for itself.
func (r *enrollRun) invitationFor(a *existingAgent) (*trust.Code, error) {
	if a.Server.Enabled || r.file != "" || os.Getenv(invitationVariable) != "" {
		return r.readInvitation()
	}
	if r.progress.Invitation == "" {
		client, err := r.client(a.Settings)
		if err != nil {
			return nil, err
		}
		var out rpc.InviteReply
		if _, err := client.Raw().Write("/v1/enrolment/invite", struct{ Node string }{a.Node.Name}, &out, nil); err != nil {
			return nil, fmt.Errorf("the agent did not receive an invitation (%w): give a token with node:write for %s, or an invitation with -file",
				err, a.Node.Name)
		}
		r.progress.Invitation = out.Code
	}
	return trust.ParseCode(r.progress.Invitation)
}

// mustLead reports whether a machine is the only enrolled server of its site.
// Other machines can enrol only while that server is the leader.
func mustLead(id *trust.Identity) bool {
	return id.Self.Server && len(id.Ledger.ServersOf(id.Self.Site)) == 1
}

// awaitCluster waits until the restarted agent has a leader, and transfers leadership to the agent if it must lead.
func (s *setup) awaitCluster(ctx context.Context, id *trust.Identity, settings *configs.Settings) error {
	client, err := s.client(settings)
	if err != nil {
		return err
	}
	return await(ctx, func(ctx context.Context) error {
		options := new(api.QueryOptions).WithContext(ctx)
		if leader, _ := client.Status().LeaderWithQueryOptions(options); leader == "" {
			return errors.New("it reports no leader")
		}
		if !mustLead(id) {
			return nil
		}
		if err := takeLead(client.Operator(), id.Self.Name, options); err != nil {
			return fmt.Errorf("it has not become the leader, which needs a token with operator:write (%w)", err)
		}
		return nil
	})
}

// takeLead returns nil if the server is the leader. Otherwise it starts a leadership transfer.
func takeLead(operator *api.Operator, name string, options *api.QueryOptions) error {
	raft, err := operator.RaftGetConfiguration(options)
	if err != nil {
		return err
	}
	for _, server := range raft.Servers {
		if server.Node == name && server.Leader {
			return nil
		} else if server.Node == name {
			_, err = operator.RaftLeaderTransfer(server.ID, options)
		}
	}
	return cmp.Or(err, errors.New("another server is the leader"))
}
