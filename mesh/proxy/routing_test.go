package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/view"
)

// configured is the Source of a world's sidecars with active config entries.
type configured struct {
	sidecars
	entries map[[2]string]*configentry.Entry
}

func (c configured) get(kind, name string) *configentry.Entry {
	return c.entries[[2]string{kind, name}]
}

func (c configured) Policy(context.Context, string) (*Policy, error) { return nil, errNoPolicy }

func (c configured) Endpoints(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	svc, st, err := c.sidecars.Endpoints(ctx, dc, name)
	rules := &catalog.Resolver{Service: name}
	if e := c.get(configentry.KindServiceResolver, name); e != nil {
		rules = cmp.Or(e.Names(), rules)
	}
	rules.Policy, rules.Drains = configentry.PolicyOf(c.get, name), svc.Rules.Drains
	return view.NewEndpoints(name, svc.Instances, &changefeed.Mesh{Resolver: rules, Routing: configentry.RoutingOf(c.get, name)}), st, err
}

// callerWith is like caller, with config entries.
func (w *world) callerWith(texts ...string) *attempts {
	a, source := w.caller(""), configured{sidecars{world: w}, map[[2]string]*configentry.Entry{}}
	for _, text := range texts {
		e := must(configentry.DecodeJSON([]byte(text)))
		e.Active = must(e, e.Prepare()).Routes()
		source.entries[[2]string{e.Kind, e.Name}] = e
	}
	a.p.deps.Source, a.p.cfg.Wait = source, time.Minute
	return a
}

func splitterOf(name, splits string) string {
	return fmt.Sprintf(`{"Kind":"service-splitter","Name":%q,"Splits":[%s]}`, name, splits)
}

func resolverOf(name, fields string) string {
	return fmt.Sprintf(`{"Kind":"service-resolver","Name":%q,%s}`, name, fields)
}

func TestConsulsEntriesDivideConnections(t *testing.T) {
	const (
		subsets = `"Subsets":{"one":{"Filter":"Service.Port == 1"},"two":{"Filter":"Service.Port == 2"}}`
		nearby  = `"PrioritizeByLocality":{"Mode":"failover"}`
		global  = `{"Kind":"proxy-defaults","Name":"global",` + nearby + `}`
	)
	policy := func(fields string) string { return `{"Kind":"traffic-policy","Name":"db",` + fields + `}` }
	canary := splitterOf("db", `{"Weight":90,"ServiceSubset":"one"},{"Weight":10,"ServiceSubset":"two"}`)
	half := splitterOf("db", `{"Weight":50},{"Weight":50,"Service":"next"}`)
	dead := splitterOf("db", `{"Weight":90,"Service":"dead"},{"Weight":10,"Service":"next"}`)
	type parts = map[int]float64
	for name, tt := range map[string]struct {
		entries []string
		dc      string
		want    parts
	}{
		"subsets":         {[]string{resolverOf("db", subsets), canary}, "", parts{1: .9, 2: .1}},
		"another service": {[]string{half}, "", parts{1: .25, 2: .25, 3: .5}},
		"nested": {[]string{half, splitterOf("next", `{"Weight":80},{"Weight":20,"Service":"last"}`)}, "",
			parts{1: .25, 2: .25, 3: .4, 4: .1}},
		"a subset ends the nesting": {[]string{
			splitterOf("db", `{"Weight":100,"Service":"next","ServiceSubset":"all"}`), resolverOf("next", `"Subsets":{"all":{}}`),
			splitterOf("next", `{"Weight":100,"Service":"last"}`)}, "", parts{3: 1}},
		"a loop":              {[]string{half, splitterOf("next", `{"Weight":100,"Service":"db"}`)}, "", parts{1: .5, 2: .5}},
		"before the redirect": {[]string{half, resolverOf("db", `"Redirect":{"Service":"last"}`)}, "", parts{3: .5, 4: .5}},
		"not after a redirect": {[]string{resolverOf("db", `"Redirect":{"Service":"next"}`),
			splitterOf("next", `{"Weight":100,"Service":"last"}`)}, "", parts{3: 1}},
		"another datacenter":   {[]string{half}, "dc2", parts{6: .5, 7: .5}},
		"a dead leg":           {[]string{dead}, "", parts{3: 1}},
		"a leg's failover":     {[]string{dead, resolverOf("dead", `"Failover":{"*":{"Service":"last"}}`)}, "", parts{3: .1, 4: .9}},
		"weight 0 gets none":   {[]string{splitterOf("db", `{"Weight":100,"Service":"dead"},{"Weight":0}`)}, "", parts{}},
		"a policy's Split":     {[]string{half, policy(`"Split":[{"Weight":1,"Service":"last"}]`)}, "", parts{4: 1}},
		"a policy's no Split":  {[]string{half, policy(`"Split":[]`)}, "", parts{1: .5, 2: .5}},
		"another field":        {[]string{half, policy(`"Prefer":"zone"`)}, "", parts{1: .5, 3: .5}},
		"locality":             {[]string{resolverOf("db", nearby)}, "", parts{1: 1}},
		"locality of all":      {[]string{global}, "", parts{1: 1}},
		"locality none":        {[]string{global, resolverOf("db", `"PrioritizeByLocality":{"Mode":"none"}`)}, "", parts{1: .5, 2: .5}},
		"a policy's Prefer":    {[]string{global, policy(`"Prefer":"region"`)}, "", parts{1: .5, 2: .5}},
		"a policy's no Prefer": {[]string{global, policy(`"Prefer":""`)}, "", parts{1: .5, 2: .5}},
		"least connections keeps the split": {[]string{half, resolverOf("db", `"LoadBalancer":{"Policy":"least_request"}`)}, "",
			parts{1: .25, 2: .25, 3: .5}},
	} {
		w := newWorld(nil)
		w.add("dc1", "db", "a", 1, catalog.Passing)
		w.add("dc1", "db", "b", 1, catalog.Passing)
		w.add("dc1", "next", "a", 1, catalog.Passing)
		w.add("dc1", "last", "a", 1, catalog.Passing)
		w.add("dc1", "dead", "a", 1, catalog.Critical)
		w.add("dc2", "db", "a", 1, catalog.Passing)
		w.add("dc2", "next", "a", 1, catalog.Passing)
		a := w.callerWith(tt.entries...)
		if got := a.firstAttempts(target{datacenter: tt.dc, name: "db"}, 1000); !sameShares(got, tt.want, 0.005) {
			t.Errorf("%s: connections go to %v, want %v", name, got, tt.want)
		}
		if got := a.explained(); tt.dc == "" && !sameShares(got, tt.want, 1e-9) {
			t.Errorf("%s: Explain says %v, want %v", name, got, tt.want)
		}
	}
}

// explained returns the share of each port according to Explain.
func (a *attempts) explained() map[int]float64 {
	got := map[int]float64{}
	for _, t := range a.p.Explain(context.Background(), ExplainRequest{"web", "db"}).Targets {
		for _, i := range t.Instances {
			got[must(net.ResolveTCPAddr("tcp", i.Address)).Port] += i.Share
		}
	}
	return got
}

func TestHashOfTheSource(t *testing.T) {
	w := newWorld(nil)
	for range 4 {
		w.add("dc1", "db", "a", 1, catalog.Passing)
	}
	chosen := func(node int) int {
		a := w.callerWith(resolverOf("db", `"LoadBalancer":{"Policy":"maglev","HashPolicies":[{"SourceIP":true}]}`))
		a.p.cfg.Node, a.sidecar.name = fmt.Sprint("machine", node), "web"
		a.route.source = a.p.sourceOf(a.sidecar)
		got := a.firstAttempts(target{name: "db"}, 8)
		if len(got) != 1 || !sameShares(a.explained(), got, 1e-9) {
			t.Fatalf("one caller's connections go to %v, and Explain says %v", got, a.explained())
		}
		return slices.Collect(maps.Keys(got))[0]
	}
	before, callers := map[int]int{}, map[int]float64{}
	for node := range 400 {
		before[node] = chosen(node)
		callers[before[node]] += 1.0 / 400
	}
	if !sameShares(callers, map[int]float64{1: .25, 2: .25, 3: .25, 4: .25}, 0.07) {
		t.Errorf("the machines are divided as %v", callers)
	}
	w.instances[[2]string{"dc1", "db"}][3].Checks[0].Status = catalog.Critical
	for node, was := range before {
		if now := chosen(node); now == 4 || (was != 4 && now != was) {
			t.Fatalf("after instance 4 has failed, a caller of %d goes to %d", was, now)
		}
	}
}

// greet is a program that sends its number and waits for the end.
func greet(n byte) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		_, _ = c.Write([]byte{n})
		_, _ = io.Copy(io.Discard, c)
	}
}

// greeted returns a connection to the upstream and the number of its program, which is 0 if it is refused.
func (f *fixture) greeted() (net.Conn, byte) {
	var b [1]byte
	c, err := net.Dial("tcp", f.upstream)
	if err == nil {
		f.Cleanup(func() { _ = c.Close() })
		_, _ = c.Read(b[:])
	}
	return c, b[0]
}

func TestLeastConnections(t *testing.T) {
	f := newFixture(t, Config{})
	f.change(func() { f.routing = &catalog.Routing{Balance: catalog.LeastConnections} })
	f.db(greet(1))
	var first []net.Conn
	for range 4 {
		c, _ := f.greeted()
		first = append(first, c)
	}
	f.db(greet(2))
	expect := func(want byte) {
		t.Helper()
		for n := range 4 {
			if _, by := f.greeted(); by != want {
				t.Fatalf("connection %d went to %d, want %d", n, by, want)
			}
		}
	}
	expect(2)
	for _, c := range first {
		_ = c.Close()
	}
	f.linksLeft(2 * 4)
	expect(1)
}

// alerting adds an instance of db that is no proxy of ours, and uses the given TLS settings.
func (f *fixture) alerting(config *tls.Config) {
	config.Certificates = []tls.Certificate{*f.leaves["db"]}
	port := f.program(func(c *net.TCPConn) {
		_ = tls.Server(c, config).Handshake()
		_, _ = io.Copy(io.Discard, c)
	})
	f.change(func() {
		f.instances = append(f.instances, &catalog.Instance{
			Node: &catalog.Node{Name: "native", Address: "127.0.0.1"}, Service: &catalog.Service{Port: port},
		})
	})
}

// firstAndRest makes the first instance of db its default subset, and the others its failover.
func (f *fixture) firstAndRest() {
	f.change(func() {
		port := f.instances[0].Service.Port
		f.resolver = &catalog.Resolver{Service: "db", DefaultSubset: "first", Failover: map[string][]catalog.Target{"first": {{Subset: "rest"}}},
			Subsets: map[string]catalog.Subset{
				"first": {Filter: fmt.Sprint("Service.Port == ", port)}, "rest": {Filter: fmt.Sprint("Service.Port != ", port)},
			}}
	})
}

// An instance that has just failed is tried last, but before the caller is turned away.
func TestDenialAtFailoverTarget(t *testing.T) {
	f := newFixture(t, Config{})
	var dead atomic.Bool
	dead.Store(true)
	port := f.program(func(c *net.TCPConn) {
		if !dead.Load() {
			_, _ = tls.Server(c, &tls.Config{Certificates: []tls.Certificate{*f.leaves["db"]}}).Write([]byte{1})
			_, _ = io.Copy(io.Discard, c)
		}
	})
	f.change(func() {
		f.instances = []*catalog.Instance{{Node: &catalog.Node{Name: "own", Address: "127.0.0.1"}, Service: &catalog.Service{Port: port}}}
	})
	f.alerting(&tls.Config{
		MaxVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert, VerifyConnection: func(tls.ConnectionState) error { return io.EOF },
	})
	f.firstAndRest()
	if _, by := f.greeted(); by != 0 {
		t.Fatalf("the connection reached program %d", by)
	}
	e := f.Explain(t.Context(), ExplainRequest{"web", "db"})
	if len(e.Targets) != 2 || e.Targets[0].Share != 0 || e.Targets[1].Subset != "rest" || e.Targets[1].Share != 1 {
		t.Errorf("the explanation does not lead to the failover target: %+v", e)
	}
	dead.Store(false)
	if _, by := f.greeted(); by != 1 {
		t.Error("the caller is turned away, although its own target works again")
	}
}

func TestOnlyHealthLeadsToAnotherTarget(t *testing.T) {
	deny := func(tls.ConnectionState) error { return io.EOF }
	for name, tt := range map[string]struct {
		config *tls.Config
		reason string // "" if the failover target answers
	}{
		"a denial":              {&tls.Config{ClientAuth: tls.RequireAnyClientCert, VerifyConnection: deny}, reasonDenied},
		"an unknown root":       {&tls.Config{ClientAuth: tls.RequireAndVerifyClientCert}, reasonCertificate},
		"no common TLS setting": {&tls.Config{CurvePreferences: []tls.CurveID{tls.CurveP521}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, Config{})
			tt.config.MaxVersion = tls.VersionTLS12 // the alert comes during the handshake
			f.alerting(tt.config)
			f.db(greet(2))
			f.firstAndRest()
			for range 3 {
				if _, by := f.greeted(); (by == 0) != (tt.reason != "") {
					t.Fatalf("the connection reached program %d", by)
				}
			}
			if tt.reason != "" {
				f.until(tt.reason, func() bool { return f.logs.FilterField(zap.String("reason", tt.reason)).Len() > 0 })
			}
		})
	}
	for name, elsewhere := range map[string]func(*fixture){
		"a limit, and a failover target": (*fixture).firstAndRest,
		"a limit, and a drained instance": func(f *fixture) {
			f.change(func() {
				f.instances[1].Node.Locality = &catalog.Locality{Zone: "b"}
				f.resolver = &catalog.Resolver{Drains: []*catalog.Drain{{Zone: "b", Until: time.Now().Add(time.Hour)}}}
			})
		},
		"a limit, and a second instance": nil,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, Config{})
			f.write(`{"Kind":"service-defaults","Name":"db","MaxInboundConnections":1}`)
			f.db(greet(1))
			f.greeted()
			f.db(greet(2))
			want := byte(2)
			if elsewhere != nil {
				elsewhere(f)
				want = 0
			}
			if _, by := f.greeted(); by != want {
				t.Errorf("the connection reached program %d, want %d", by, want)
			}
		})
	}
}

func TestReasonsOfAlerts(t *testing.T) {
	a := &attempts{link: new(link), state: &state{Identity: Identity{Leaf: issue(nil, uri("web"), 0)}}}
	for code, want := range map[tls.AlertError]string{
		42: reasonDenied, 49: reasonDenied, 45: reasonCertificate, 48: reasonCertificate, 116: reasonCertificate,
		20: reasonHandshake, 40: reasonHandshake, 70: reasonHandshake, 80: reasonHandshake, 120: reasonHandshake,
	} {
		err := a.alerted(new(net.TCPAddr), "db", code)
		if reasonOf(err) != want || (want != reasonDenied && !strings.Contains(err.Error(), code.Error())) {
			t.Errorf("alert %d: %s: %v, want %s", code, reasonOf(err), err, want)
		}
	}
	a.state.Leaf = issue(nil, uri("web"), -2*time.Hour)
	if err := a.alerted(new(net.TCPAddr), "db", tls.AlertError(42)); reasonOf(err) != reasonCertificate {
		t.Errorf("with an expired certificate: %s: %v", reasonOf(err), err)
	}
}

func TestPostQuantum(t *testing.T) {
	for _, tt := range []struct {
		on   bool
		peer []tls.CurveID
		want tls.CurveID
	}{{false, nil, tls.CurveP256}, {true, nil, tls.X25519MLKEM768}, {true, []tls.CurveID{tls.CurveP256}, tls.CurveP256}} {
		f := newFixture(t, Config{PostQuantum: tt.on})
		var used atomic.Uint32
		f.alerting(&tls.Config{CurvePreferences: tt.peer, VerifyConnection: func(cs tls.ConnectionState) error {
			used.Store(uint32(cs.CurveID))
			return nil
		}})
		f.dial(f.upstream)
		f.until("the handshake", func() bool { return used.Load() != 0 })
		if got := tls.CurveID(used.Load()); got != tt.want {
			t.Errorf("%+v: the key exchange is %v", tt, got)
		}
	}
}
