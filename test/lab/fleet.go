package lab

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// Fleet is a federation of enrolled machines in fake time. Each machine has the service web.
type Fleet struct {
	*Cluster
	Root string // the management token
}

// WithFleet begins with the server fra1 of the datacenter fra.
func WithFleet(t *testing.T, do func(*Fleet)) { WithFleetAhead(t, 0, do) }

// WithFleetAhead sets fra1 up with a clock that is ahead.
func WithFleetAhead(t *testing.T, ahead time.Duration, do func(*Fleet)) {
	Bubble(t, func(t *testing.T) {
		id, err := trust.Found(trust.Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, time.Now().Add(ahead))
		harness.Must(t, err)
		f := &Fleet{NewCluster(t), id.Management}
		f.Install(f.Add(Spec{Key: "fra1"}), &identity.EnrolResult{Identity: id, Primary: "fra"})
		f.WantNode("fra1", "fra1", "fra")
		do(f)
	})
}

// IdentityDir returns the directory of a machine's identity.
func (f *Fleet) IdentityDir(key string) string { return f.Nodes[key].IdentityDir() }

// Identity returns what a machine has on its disk.
func (f *Fleet) Identity(key string) *trust.Identity {
	f.T.Helper()
	id, err := identity.Load(f.IdentityDir(key))
	harness.Must(f.T, err)
	return id
}

// Install writes a machine's files, and starts its agent.
func (f *Fleet) Install(n *Node, e *identity.EnrolResult) {
	f.T.Helper()
	config := e.Config(f.IdentityDir(n.Key))
	for _, name := range e.Identity.Self.Services {
		config += fmt.Sprintf("service { name = %q }\n", name)
	}
	n.Server, n.Args = e.Identity.Self.Server, append(n.Args, "-config-file="+n.Dir()+".hcl")
	harness.Must(f.T, identity.Save(f.IdentityDir(n.Key), e.Identity), os.WriteFile(n.Dir()+".hcl", []byte(config), 0o600), f.Start(n))
}

// Invite creates an invitation at an agent, with the management token. It waits for the datacenter.
func (f *Fleet) Invite(at string, in rpc.InviteRequest) (code *trust.Code) {
	f.T.Helper()
	in.Token = f.Root
	f.Retry("an invitation at "+at, func() error {
		out, err := rpc.Call(f.T.Context(), f.Nodes[at].Caller, rpc.EnrolInvite, &in)
		if err == nil {
			code, err = trust.ParseCode(out.Code)
		}
		return err
	})
	return code
}

// Apply enrols a machine with a new key, and starts nothing.
func (f *Fleet) Apply(ip, name string, code *trust.Code) (*identity.EnrolResult, error) {
	key, err := trust.NewKey()
	if err != nil {
		return nil, err
	}
	return identity.Enrol(f.T.Context(), f.Net.Host(ip).Dial, identity.Application{Code: code, Name: name, Key: key})
}

// Enrol adds a machine to a datacenter or founds that datacenter, and waits until the machine resolves its own service.
func (f *Fleet) Enrol(key string, role trust.Role, datacenter string) {
	f.T.Helper()
	in := rpc.InviteRequest{Target: rpc.Target{Datacenter: datacenter}, Role: role, Services: []string{"web"}}
	if role.FoundsSite() {
		in.Datacenter, in.Site = "", datacenter
	}
	code, n := f.Invite(f.Running(true)[0].Key, in), f.Add(Spec{Key: key})
	e, err := f.Apply(n.IP, key, code)
	harness.Must(f.T, err)
	f.Install(n, e)
	f.WantWeb(key, key, datacenter)
}

// Request sends an HTTP request such as "GET /v1/kv/a". A status other than 200 is an error.
func (f *Fleet) Request(at, token, line, body string) (string, error) {
	status, reply := f.Nodes[at].Send(token, line+" "+body)
	if status != http.StatusOK {
		return "", fmt.Errorf("%s at %s: %d %s", line, at, status, reply)
	}
	return reply, nil
}

// Insist repeats a request with the management token until it succeeds.
func (f *Fleet) Insist(at, line, body string) (reply string) {
	f.T.Helper()
	f.Retry(line, func() (err error) {
		reply, err = f.Request(at, f.Root, line, body)
		return err
	})
	return reply
}

// retryPause slows Retry down, because its steps send requests or read identities from the disk.
const retryPause = 200 * time.Millisecond

// Retry is Eventually for a step without a deadline of its own.
func (f *Fleet) Retry(what string, step Look) {
	f.T.Helper()
	f.Eventually(90*time.Second, what, func() error {
		err := step()
		if err != nil {
			time.Sleep(retryPause)
		}
		return err
	})
}

// Resolve returns the addresses of a name. A stale answer is an error.
func (f *Fleet) Resolve(at, name string) ([]string, error) {
	reply := f.Nodes[at].Dig(name, dns.TypeA)
	if reply.Rcode == dns.RcodeServerFailure || IsStale(reply) {
		return nil, fmt.Errorf("%s answers\n%s", at, reply)
	}
	return Addresses(reply), nil
}

// WantAddress waits until a current answer has, or lacks, the address of a machine.
func (f *Fleet) WantAddress(at, name, machine string, want bool) {
	f.T.Helper()
	f.Retry(name+" at "+at, func() error {
		addrs, err := f.Resolve(at, name)
		if err == nil && slices.Contains(addrs, f.Nodes[machine].IP) != want {
			err = fmt.Errorf("got %v; %s must be among them: %t", addrs, machine, want)
		}
		return err
	})
}

// WantNode waits until an agent resolves the node name of a machine.
func (f *Fleet) WantNode(at, machine, datacenter string) {
	f.T.Helper()
	f.WantAddress(at, machine+".node."+datacenter+".consul.", machine, true)
}

// WantWeb waits until an agent's answer for the service web contains a machine.
func (f *Fleet) WantWeb(at, machine, datacenter string) {
	f.T.Helper()
	f.WantAddress(at, "web.service."+datacenter+".consul.", machine, true)
}

// WantRefusal fails unless err has a text.
func (f *Fleet) WantRefusal(err error, text string) {
	f.T.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.T.Fatalf("got the error %v, want %q", err, text)
	}
}

// WantDenied ends the test unless a request gets status 403 and a text.
func (f *Fleet) WantDenied(at, token, line, body, text string) {
	f.T.Helper()
	_, err := f.Request(at, token, line, body)
	f.WantRefusal(err, ": 403 ")
	f.WantRefusal(err, text)
}

const (
	// CheckPassword is the secret in GuardedPrinter.
	CheckPassword = "password-of-a-check"
	// GuardedPrinter has a check whose definition is secret.
	GuardedPrinter = `{"Node": "printer", "Address": "10.8.0.1", "Service": {"Service": "print"}, "Check": {"Name": "ready", "Status": "passing",
		"ServiceID": "print", "Definition": {"Header": {"Authorization": ["` + CheckPassword + `"]}}}}`
	// NamesRights are the fields of a token that may read all names.
	NamesRights = `"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]`
)

// CreateToken creates a token at fra1 with the given fields.
func (f *Fleet) CreateToken(datacenter, fields string) (token struct{ AccessorID, SecretID string }) {
	f.T.Helper()
	harness.Must(f.T, json.Unmarshal([]byte(f.Insist("fra1", "PUT /v1/acl/token?dc="+datacenter, "{"+fields+"}")), &token))
	return token
}
