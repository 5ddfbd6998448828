package daemon_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent/identity"
	"consul.internal/daemon"
	"consul.internal/dnsserver"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// fleet is a federation of enrolled machines in fake time. Each machine has the service web.
type fleet struct {
	*cluster
	root  string // the management token
	edges map[*daemon.Daemon]fleetEdges
}

type fleetEdges struct {
	dns  dnsserver.Direct
	http http.Handler
}

// withFleet begins with the server fra1 of the datacenter fra.
func withFleet(t *testing.T, do func(*fleet)) { withFleetAhead(t, 0, do) }

// withFleetAhead sets fra1 up with a clock that is ahead.
func withFleetAhead(t *testing.T, ahead time.Duration, do func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		id, err := trust.Found(trust.Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, time.Now().Add(ahead))
		mustSucceed(t, err)
		f := &fleet{newCluster(t), id.Management, map[*daemon.Daemon]fleetEdges{}}
		f.install(f.add(spec{key: "fra1"}), &identity.EnrolResult{Identity: id, Primary: "fra"})
		f.wantNode("fra1", "fra1", "fra")
		do(f)
	})
}

func (f *fleet) identityDir(key string) string { return f.nodes[key].dir + "-identity" }

// identity returns what a machine has on its disk.
func (f *fleet) identity(key string) *trust.Identity {
	f.t.Helper()
	id, err := identity.Load(f.identityDir(key))
	mustSucceed(f.t, err)
	return id
}

// install writes a machine's files, and starts its agent.
func (f *fleet) install(n *labNode, e *identity.EnrolResult) {
	f.t.Helper()
	config := e.Config(f.identityDir(n.key))
	for _, name := range e.Identity.Self.Services {
		config += fmt.Sprintf("service { name = %q }\n", name)
	}
	n.server, n.args = e.Identity.Self.Server, append(n.args, "-config-file="+n.dir+".hcl")
	mustSucceed(f.t, identity.Save(f.identityDir(n.key), e.Identity), os.WriteFile(n.dir+".hcl", []byte(config), 0o600), f.start(n))
}

// invite creates an invitation at an agent, with the management token. It waits for the datacenter.
func (f *fleet) invite(at string, in rpc.InviteRequest) (code *trust.Code) {
	f.t.Helper()
	in.Token = f.root
	f.eventually("an invitation at "+at, func() error {
		out, err := rpc.Call(f.t.Context(), f.nodes[at].d.Caller(), rpc.EnrolInvite, &in)
		if err == nil {
			code, err = trust.ParseCode(out.Code)
		}
		return err
	})
	return code
}

// apply enrols a machine with a new key, and starts nothing.
func (f *fleet) apply(ip, name string, code *trust.Code) (*identity.EnrolResult, error) {
	key, err := trust.NewKey()
	if err != nil {
		return nil, err
	}
	return identity.Enrol(f.t.Context(), f.net.Host(ip).Dial, identity.Application{Code: code, Name: name, Key: key})
}

// enrol adds a machine to a datacenter or founds that datacenter, and waits until the machine resolves its own service.
func (f *fleet) enrol(key string, role trust.Role, datacenter string) {
	f.t.Helper()
	in := rpc.InviteRequest{Target: rpc.Target{Datacenter: datacenter}, Role: role, Services: []string{"web"}}
	if role.FoundsSite() {
		in.Datacenter, in.Site = "", datacenter
	}
	code, n := f.invite(f.running(true)[0].key, in), f.add(spec{key: key})
	e, err := f.apply(n.ip, key, code)
	mustSucceed(f.t, err)
	f.install(n, e)
	f.wantWeb(key, key, datacenter)
}

func (f *fleet) edgesOf(key string) fleetEdges {
	d := f.nodes[key].d
	if _, ok := f.edges[d]; !ok {
		direct, handler, err := d.Unbound(f.t.Context())
		mustSucceed(f.t, err)
		f.edges[d] = fleetEdges{direct, handler}
	}
	return f.edges[d]
}

// request sends an HTTP request such as "GET /v1/kv/a". A status other than 200 is an error.
func (f *fleet) request(at, token, line, body string) (string, error) {
	method, path, _ := strings.Cut(line, " ")
	r, w := httptest.NewRequestWithContext(f.t.Context(), method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("X-Consul-Token", token)
	f.edgesOf(at).http.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		return "", fmt.Errorf("%s at %s: %d %s", line, at, w.Code, w.Body)
	}
	return w.Body.String(), nil
}

// must repeats a request with the management token until it succeeds.
func (f *fleet) must(at, line, body string) (reply string) {
	f.t.Helper()
	f.eventually(line, func() (err error) {
		reply, err = f.request(at, f.root, line, body)
		return err
	})
	return reply
}

func (f *fleet) eventually(what string, check func() error) {
	f.t.Helper()
	for end := time.Now().Add(90 * time.Second); ; time.Sleep(250 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			f.printLogs()
			f.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}

// wait lets fake time pass.
func (f *fleet) wait(d time.Duration) { time.Sleep(d) }

// printLogs prints the end of each agent's log.
func (f *fleet) printLogs() {
	for key, n := range f.nodes {
		if n.logs == nil {
			continue
		}
		all := n.logs.All()
		for _, e := range all[max(0, len(all)-25):] {
			f.t.Log(key, e.Time.Format(time.TimeOnly), e.Message, e.ContextMap())
		}
	}
}

// resolve returns the addresses of a name. A stale answer is an error.
func (f *fleet) resolve(at, name string) (addrs []string, _ error) {
	query, err := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(4096, false).Pack()
	mustSucceed(f.t, err)
	packed, _ := f.edgesOf(at).dns.Message(query, netip.MustParseAddr("127.0.0.1"))
	reply := new(dns.Msg)
	mustSucceed(f.t, reply.Unpack(packed))
	if reply.Rcode == dns.RcodeServerFailure || strings.Contains(reply.String(), "Stale") {
		return nil, fmt.Errorf("%s answers\n%s", at, reply)
	}
	for _, record := range reply.Answer {
		addrs = append(addrs, record.(*dns.A).A.String())
	}
	return addrs, nil
}

// wantAddress waits until a current answer has, or lacks, the address of a machine.
func (f *fleet) wantAddress(at, name, machine string, want bool) {
	f.t.Helper()
	f.eventually(name+" at "+at, func() error {
		addrs, err := f.resolve(at, name)
		if err == nil && slices.Contains(addrs, f.nodes[machine].ip) != want {
			err = fmt.Errorf("got %v; %s must be among them: %t", addrs, machine, want)
		}
		return err
	})
}

func (f *fleet) wantNode(at, machine, datacenter string) {
	f.t.Helper()
	f.wantAddress(at, machine+".node."+datacenter+".consul.", machine, true)
}

func (f *fleet) wantWeb(at, machine, datacenter string) {
	f.t.Helper()
	f.wantAddress(at, "web.service."+datacenter+".consul.", machine, true)
}

// wantRefusal fails unless err has a text.
func (f *fleet) wantRefusal(err error, text string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.t.Fatalf("got the error %v, want %q", err, text)
	}
}
