package explain

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver"
	"consul.internal/dnsserver/authdns"
	"consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/clientnet"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/view"
)

// sites has the names of two datacenters, and answers calls as servers with the stored entry "*" would.
type sites struct {
	*view.Local
	remote *view.Local
	zones  []*dnszone.Zone // only the first has records
}

func (s sites) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	if dc == "dc2" {
		return s.remote.Service(ctx, dc, name)
	}
	return s.Local.Service(ctx, dc, name)
}

func (sites) Call(_ context.Context, _ string, in, out any) error {
	switch out := out.(type) {
	case *rpc.DatacentersReply:
		out.Datacenters = []string{"dc1", "dc2"}
	case *rpc.ConfigEntriesReply:
		e, err := configentry.DecodeJSON([]byte(`{"Kind": "traffic-policy", "Name": "*", "Weighted": true}`))
		if in.(*rpc.ConfigListRequest).Kind == configentry.KindTrafficPolicy {
			out.Entries = append(out.Entries, e)
		}
		return err
	default:
		return fault.Unavailable
	}
	return nil
}

func site(dc string, rules *catalog.Resolver, instances ...*catalog.Instance) *view.Local {
	changes := []changefeed.Change{{Op: changefeed.ResolverSet, Resolver: rules}}
	for _, i := range instances {
		changes = append(changes, changefeed.Change{Op: changefeed.NodeSet, Node: i.Node}, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
	}
	d := view.NewDirectory()
	d.Apply(changefeed.Batch{Index: 7, Changes: changes})
	d.SetReady()
	return view.NewLocal(dc, d)
}

func instance(service, node, addr, zone string, weight int, status catalog.Status) *catalog.Instance {
	return &catalog.Instance{
		Node:    &catalog.Node{Name: node, Address: addr, Locality: &catalog.Locality{Zone: zone}},
		Service: &catalog.Service{ID: service, Name: service, Port: 80, Tags: []string{zone}, Weights: catalog.Weights{Passing: weight, Warning: 1}},
		Checks:  []*catalog.Check{{CheckID: "http", Status: status}},
	}
}

// agent serves explanations at node n1 in zone a of dc1.
func agent(t *testing.T, guard edge.Guard) (addr string) {
	policy := &catalog.Policy{
		Own: true, Weighted: true, Prefer: catalog.PreferZone, SpillBelow: 100,
		Split: []catalog.Leg{{Weight: 90}, {Weight: 10, To: catalog.Target{Datacenter: "dc2"}}},
	}
	drain := &catalog.Drain{ID: "d1", Zone: "c", Reason: "power\nwork", Until: time.Date(2200, 1, 2, 3, 0, 0, 0, time.UTC)}
	unrelated := &catalog.Drain{ID: "d2", NodeMeta: map[string]string{"rack": "7"}, Until: drain.Until}
	src := sites{
		site("dc1", &catalog.Resolver{Service: "web", Policy: policy, Drains: []*catalog.Drain{drain, unrelated}},
			instance("web", "n1", "10.1.0.1", "a", 1, catalog.Passing), instance("web", "n2", "10.1.0.2", "a", 1, catalog.Critical),
			instance("web", "n3", "10.1.0.3", "b", 1, catalog.Passing), instance("web", "n4", "10.1.0.4", "b", 0, catalog.Passing),
			instance("web", "n5", "10.1.0.5", "c", 1, catalog.Passing), instance("db", "n6", "10.1.0.6", "a", 1, catalog.Passing)),
		site("dc2", &catalog.Resolver{Service: "web", Policy: policy},
			instance("web", "n1", "10.2.0.1", "a", 1, catalog.Passing), instance("far", "n2", "10.2.0.2", "a", 1, catalog.Passing)),
		append([]*dnszone.Zone{corpZone(t)}, forwardedZones(t)...),
	}
	cfg := dnsserver.DefaultConfig()
	cfg.Addrs, cfg.ClientLocalities = []string{"127.0.0.1:0"}, map[string]clientnet.Network{"192.0.2.0/24": {Zone: "b"}}
	s, err := dnsserver.New(cfg, dnsserver.Deps{
		Source: src, Logger: zap.NewNop(), Dial: dialAD(t), Agent: authdns.Agent{Node: "n1", Locality: catalog.Locality{Zone: "a"}},
		Datacenters: roster.Of("dc1", "dc2"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	base := &edge.Base{Caller: src, Guard: guard, Settings: func() edge.Settings { return edge.Settings{} }}
	handle := dns.Explain(base, dnsserver.NewDirect(s))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.SetPathValue("item", strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, dns.ExplainPath), "/"))
		v, err := handle(w, r)
		if err != nil {
			edge.Plain(w, edge.StatusOf(err), err.Error())
			return
		}
		_ = json.NewEncoder(w).Encode(v)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// run returns all output of the command without the spaces at the ends of lines.
func run(addr, stdin string, args ...string) (string, int) {
	var out bytes.Buffer
	code := explainCommand(&command.App{In: strings.NewReader(stdin), Out: &out, Err: &out}).Run(append([]string{"-http-addr=" + addr}, args...))
	var text string
	for line := range strings.Lines(out.String()) {
		text += strings.TrimRight(line, " \n") + "\n"
	}
	return text, code
}

func TestSteeredOutput(t *testing.T) {
	const want = `The name resolves.

Kind         service
Datacenter   dc1
Asks for     web
Answered by  this agent
Policy       Weighted Prefer=zone SpillBelow=100 Split
Client       node n1, availability zone a, region none
Drain        d1: zone c (dc1) until 2200-01-02T03:00:00Z: power\nwork

Data used  Datacenter  Name  Index  Stale  Age  Source
service    dc1         web   7      false  0ms  this server's catalog
service    dc2         web   7      false  0ms  this server's catalog

Leg  Weight  Share  Reason
1    90%     90%    it gets what its weight says
2    10%     10%    it gets what its weight says

Leg  Target      Data        Distance    Healthy  Serves  Share  Reason
1    web in dc1  up to date  zone        1 of 2   50%     45%    it has healthy instances
                             datacenter  2 of 2   100%    45%
2    web in dc2  up to date  datacenter  1 of 1   100%    10%    it has healthy instances
Lookups try the shortest distance first. A row serves a part of the lookups that reach it, and passes on the rest.

Given  Share  Datacenter  Availability zone  Node  ID   Address      Distance    Reason
no     45%    dc1         a                  n1    web  10.1.0.1:80  zone        it is healthy; other lookups get it
yes    45%    dc1         b                  n3    web  10.1.0.3:80  datacenter  it is healthy
no     10%    dc2         a                  n1    web  10.2.0.1:80  datacenter  it is healthy; other lookups get it
no     -      dc1         a                  n2    web  10.1.0.2:80  -           check "http" is critical
no     -      dc1         b                  n4    web  10.1.0.4:80  datacenter  its weight is 0
no     -      dc1         c                  n5    web  10.1.0.5:80  -           it is drained by d1
`
	addr := agent(t, nil)
	first, _ := run(addr, "", "web.service.consul")
	if !strings.HasPrefix(first, want) {
		t.Errorf("got:\n%s", first)
	}
	for range 10 {
		if again, _ := run(addr, "", "web.service.consul"); again != first {
			t.Fatalf("the output has changed to:\n%s", again)
		}
	}
}

func TestAssumptions(t *testing.T) {
	addr := agent(t, nil)
	for _, tt := range []struct {
		args, name, fields string // the draft is for web unless name is set
		code               int
		want               []string // a leading ! negates
	}{
		{args: "-from-zone=b web.service.consul",
			want: []string{"node none, availability zone b", "90% dc1 b n3", "n1 web 10.1.0.1:80 datacenter nearer instances serve"}},
		{args: "-from-addr=192.0.2.7 web.service.consul", want: []string{"node none, availability zone b", "90% dc1 b n3"}},
		{args: "-from-addr=nowhere web.service.consul", code: 1, want: []string{"must be an IP address"}},
		{args: "-from-zone=b web db", code: 1, want: []string{"need a DNS name"}},
		{args: "-from-zone=b n1.node.consul", want: []string{"only for the name of a service"}},
		{args: "-from-zone=b q.query.consul", want: []string{"Kind query", "!is assumed only"}},
		{args: "-policy=- q.query.consul", fields: `Sticky = true`, want: []string{"a policy is assumed only"}},
		{args: "-policy=- web.service.consul", fields: `Split = [{Weight = 1}, {Weight = 1, ServiceSubset = "v9"}]`, want: []string{
			"2 50% 0% the service-resolver does not define this subset", `has no subset "v9"`, "!no healthy instance",
		}},
		{args: "web.service.consul SRV", want: []string{"yes 45% dc1 a n1", "yes 45% dc1 b n3", "yes 10% dc2 a n1", "no - dc1 b n4"}},
		{args: "web.service.consul AAAA", want: []string{"no - dc1 a n1 web 10.1.0.1:80 - it has no record of this type"}},
		{args: "c.web.service.consul", want: []string{
			"Resort drained instances", "yes 100% dc1 c n5 web 10.1.0.5:80 drained it is drained by d1, but", `does not have the tag "c"`,
			"1 90% 100% it takes over", "2 10% 0% it has no healthy instance",
		}},
		{args: "web.service.all.consul", want: []string{"yes - dc2 a n1", "no - dc1 c n5"}},
		{args: "_web._tcp.consul PTR", want: []string{"Drain d1", "no n5 web 10.1.0.5:80 passing it is drained by d1"}},
		{args: "db.service.consul", want: []string{"Given Node ID Address Status Reason yes n6", "!Policy", "!Share"}},
		{args: "-policy=- web.service.consul", fields: `Sticky = true`, want: []string{"Policy Weighted Sticky", "Sticky this client gets web on n", "!dc2"}},
		{args: "-policy=- db.service.consul", name: "*", fields: `Answers = 2`, want: []string{`Policy Answers=2 (all from "*")`, "yes 100% dc1 a n6"}},
		{args: "-policy=- far.service.consul", name: "far", fields: `Failover = ["dc2"]`, want: []string{"yes 100% dc2 a n2 far 10.2.0.2:80 failover"}},
		{args: "-policy=- far.service.consul", name: "*", fields: `Failover = ["dc2"]`, want: []string{"NXDOMAIN"}},
		{args: "-policy=- db.service.consul", fields: `Sticky = true`, want: []string{`does not lead to "web"`, "!Policy"}},
		{args: "-policy=- web.service.consul", fields: `Failover = ["dc9"]`, want: []string{`unknown datacenter "dc9"`}},
		{args: "-policy=- web.service.consul", fields: `SpillBelow = 170`, code: 1, want: []string{"SpillBelow is 170"}},
		{args: "-policy=- web.service.consul", fields: `Stiky = true`, code: 1, want: []string{"Stiky"}},
	} {
		draft := "Kind = \"traffic-policy\"\nName = \"" + cmp.Or(tt.name, "web") + "\"\n" + tt.fields
		out, code := run(addr, draft, strings.Fields(tt.args)...)
		for _, want := range tt.want {
			text, absent := strings.CutPrefix(want, "!")
			if code != tt.code || strings.Contains(strings.Join(strings.Fields(out), " "), text) == absent {
				t.Errorf("%s with %s: exit code %d, want %q in:\n%s", tt.args, tt.fields, code, want, out)
			}
		}
	}
}

// rights is an edge.Guard that gives these rules to every token.
type rights string

func (r rights) Principal(context.Context, string) (*acl.Principal, error) {
	rules, err := acl.Parse(string(r))
	if err != nil {
		return nil, err
	}
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{})}, nil
}

func (r rights) PrincipalIn(ctx context.Context, _, secret string) (*acl.Principal, error) {
	return r.Principal(ctx, secret)
}

func TestExplanationShowsOnlyWhatTheTokenMayRead(t *testing.T) {
	const web = `agent_prefix "" { policy = "read" } service "web" { policy = "read" } `
	const nodes, db = `node_prefix "" { policy = "read" } `, `service "db" { policy = "read" } `
	for _, tt := range []struct {
		rules        rights
		leg          string
		want, absent string
	}{
		{web + nodes + db, `Service = "db"`, "db in dc1 up to date", "your token"},
		{web + nodes, `Service = "db"`, "your token needs", " db "},
		{web + nodes + db, `Service = "db", ServiceSubset = "v9"`, "has no subset", "your token"},
		{web + nodes, `Service = "db", ServiceSubset = "v9"`, "your token needs", "subset"},
		{web + `node "n5" { policy = "read" }`, `Datacenter = "dc2"`, "Drain d1", "d2"},
		{web + `node "n1" { policy = "read" }`, `Datacenter = "dc2"`, "your token needs", "power"},
	} {
		draft := "Kind = \"traffic-policy\"\nName = \"web\"\nSplit = [{Weight = 1}, {Weight = 1, " + tt.leg + "}]"
		out, _ := run(agent(t, tt.rules), draft, "-policy=-", "web.service.consul")
		if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, tt.want) || strings.Contains(text, tt.absent) {
			t.Errorf("%s with %s: want %q and not %q in:\n%s", tt.rules, tt.leg, tt.want, tt.absent, out)
		}
	}
}

func TestNameReachesAgentUnchanged(t *testing.T) {
	addr := agent(t, nil)
	for _, name := range []string{"70.64/26.2.0.192.in-addr.arpa", "*.corp.example"} {
		if got, _ := run(addr, "", "-format=json", name, "PTR"); !strings.Contains(got, `"`+name+`."`) {
			t.Errorf("explain %s printed %s, want that name", name, got)
		}
	}
}
