package steered

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

// lab has the views of three datacenters, and a handler at an agent in zone a of dc1.
type lab struct {
	*view.Local // of dc1
	t           *testing.T
	h           *Handler
	dirs        map[string]*view.Directory
	lookups     atomic.Int64

	mu       sync.Mutex
	states   map[string]view.State
	failures map[string]error
	frozen   string            // a datacenter whose lookups wait in vain
	rules    map[string]string // by "secret" or "secret@datacenter"
}

func datacenters() []string { return []string{"dc1", "dc2", "dc3"} }

func newLab(t *testing.T) *lab {
	l := &lab{t: t, dirs: map[string]*view.Directory{}, states: map[string]view.State{}, failures: map[string]error{}}
	for _, dc := range datacenters() {
		l.dirs[dc] = view.NewDirectory()
		l.dirs[dc].SetReady()
	}
	l.Local = view.NewLocal("dc1", l.dirs["dc1"])
	agent := steer.Client{Datacenter: "dc1", Node: "n1", Locality: catalog.Locality{Region: "eu", Zone: "a"}}
	l.h = New(Deps{
		Views: l, Agent: agent, Datacenters: roster.Of(datacenters()...),
		DNSToken: func() string { return "dns" }, Log: zap.NewNop(),
	})
	return l
}

func (l *lab) Service(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	var frozen bool
	if l.locked(func() { frozen = dc != "" && dc == l.frozen }); frozen {
		sleep.For(ctx, 450*time.Millisecond)
		return nil, view.State{}, view.ErrNotReady
	}
	return l.find(dc, func(v *view.Local) (*view.Service, view.State, error) { return v.Service(ctx, "", name) })
}

func (l *lab) Endpoints(ctx context.Context, dc, name string) (*view.Service, view.State, error) {
	return l.find(dc, func(v *view.Local) (*view.Service, view.State, error) { return v.Endpoints(ctx, "", name) })
}

func (l *lab) find(dc string, look func(*view.Local) (*view.Service, view.State, error)) (*view.Service, view.State, error) {
	l.lookups.Add(1)
	if dc == "" {
		dc = "dc1"
	}
	if l.dirs[dc] == nil {
		return nil, view.State{}, fault.Newf(fault.NotFound, "no datacenter %s", dc)
	}
	v := view.NewLocal(dc, l.dirs[dc])
	if l.h.deps.Rights != nil {
		who, _ := l.rights(context.Background(), dc, "dns")
		v.Filtered().SetFilter(view.Filter{
			Service: func(name string) bool { return who.Allowed(acl.Service, name, acl.Read) },
			Node:    func(name string) bool { return who.Allowed(acl.Node, name, acl.Read) },
		}, nil)
	}
	svc, _, _ := look(v)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failures[dc]; err != nil {
		return nil, l.states[dc], err
	}
	return svc, l.states[dc], nil
}

func (l *lab) OnChange(changed func(string, view.Subject)) {
	for dc, d := range l.dirs {
		d.OnChange(func(s view.Subject) { changed(dc, s) })
	}
}

func (l *lab) rights(_ context.Context, dc, secret string) (*acl.Principal, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text, ok := l.rules[secret+"@"+dc]
	if !ok {
		text, ok = l.rules[secret]
	}
	if !ok {
		return nil, acl.ErrNoToken()
	}
	rules, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	return &acl.Principal{Authorizer: acl.NewAuthorizer(rules, acl.Options{}), Rules: text}, nil
}

// locked changes the states, failures or rules.
func (l *lab) locked(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (l *lab) apply(dc string, changes ...changefeed.Change) {
	l.dirs[dc].Apply(changefeed.Batch{Index: l.dirs[dc].Index() + 1, Changes: changes})
}

// add registers the instance of web on the node with a number. The changes apply before that.
func (l *lab) add(dc string, number int, zone string, changes ...func(*catalog.Instance)) {
	node := &catalog.Node{
		Name: fmt.Sprint("n", number), Address: netip.AddrFrom4([4]byte{10, 0, byte(number >> 8), byte(number)}).String(),
		Locality: &catalog.Locality{Region: "eu", Zone: zone}, Meta: map[string]string{"zone": zone},
	}
	i := &catalog.Instance{Node: node, Service: &catalog.Service{ID: "web", Name: "web", Port: 80, Tags: []string{zone}}}
	for _, change := range changes {
		change(i)
	}
	l.apply(dc, changefeed.Change{Op: changefeed.NodeSet, Node: node}, changefeed.Change{Op: changefeed.InstanceSet, Instance: i})
}

func status(s catalog.Status) func(*catalog.Instance) {
	return func(i *catalog.Instance) { i.Checks = []*catalog.Check{{CheckID: "http", Status: s}} }
}

func weight(w int) func(*catalog.Instance) {
	return func(i *catalog.Instance) { i.Service.Weights = catalog.Weights{Passing: w, Warning: 1} }
}

func (l *lab) steer(dc string, p *catalog.Policy, drains ...*catalog.Drain) {
	l.apply(dc, changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "web", Policy: p, Drains: drains}})
}

// reply is the outcome of a request.
type reply struct {
	entries []Entry
	header  http.Header
	index   uint64
	text    string // the status of an error, or "DATACENTER/NODE LEVEL SHARE WEIGHT" for each entry
}

// get asks for web. The parameter connect selects that endpoint.
func (l *lab) get(query string) (out reply) {
	r := httptest.NewRequestWithContext(l.t.Context(), "GET", "/v1/health/service/web?steered&"+query, nil)
	b := &edge.Base{Settings: func() edge.Settings {
		return edge.Settings{Datacenter: "dc1", TranslateWANAddrs: true, DefaultQueryTime: time.Hour, MaxQueryTime: time.Hour}
	}}
	opts, err := b.ReadOptions(r)
	if err != nil {
		l.t.Error(err)
	}
	in := &rpc.ServiceRequest{
		ReadOptions: opts, Service: "web", Tags: r.URL.Query()["tag"], Passing: edge.Has(r, "passing"), Connect: edge.Has(r, "connect"),
	}
	w := httptest.NewRecorder()
	v, err := l.h.Serve(w, r, b, Shares, in)
	if err != nil {
		return reply{text: strconv.Itoa(edge.StatusOf(err))}
	}
	body, _ := v.(*edge.EncodedResponse).JSON(r.Context(), nil)
	if err := json.Unmarshal(body, &out.entries); err != nil || out.entries == nil {
		l.t.Errorf("%s is not a list: %v", body, err)
	}
	var rows []string
	for _, e := range out.entries {
		rows = append(rows, fmt.Sprintf("%s/%s %s %.2f %d", e.Node.Datacenter, e.Node.Name, e.Level, e.Share, e.Service.Weights.Passing))
	}
	out.header, out.text = w.Header(), strings.Join(rows, ", ")
	out.index, _ = strconv.ParseUint(w.Header().Get("X-Consul-Index"), 10, 64)
	return out
}

func (l *lab) want(query, text string) reply {
	l.t.Helper()
	got := l.get(query)
	if got.text != text {
		l.t.Errorf("?%s: got %q, want %q", query, got.text, text)
	}
	return got
}
