package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	failingnames "consul.internal/dnsserver/failing"
	"consul.internal/dnsserver/observe"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/condition"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// namesWorld adds a DNS zone, DNS traffic and dead datacenters to a world.
type namesWorld struct {
	world
	zone   *dnszone.Zone
	dead   int  // number of other datacenters, none of which answers
	lost   bool // the servers know that of the first one
	asked  atomic.Int64
	writes int
	wrote  *rpc.ZoneApplyRequest
}

// withZone returns a world whose zone corp.example has TXT records with the given text.
func withZone(t *testing.T, records int, text string) *namesWorld {
	e, err := dnszone.Create("corp.example.")
	for i := 0; i < records && err == nil; i++ {
		var s *dnszone.Set
		r := dnszone.Record{Name: fmt.Sprintf("h%d.%s.corp.example", i, strings.ReplaceAll(evil, " ", "/")), Data: []string{"x" + text}}
		r.Type, _ = dnszone.ParseType("TXT")
		if s, err = r.Set(); err == nil {
			e.Put(s)
		}
	}
	w := new(namesWorld)
	if err == nil {
		_, w.zone, err = e.Finish(dnszone.Stamp{Index: 7, Now: time.Unix(1e9, 0), Domain: "consul."})
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *namesWorld) Call(ctx context.Context, method string, in, out any) error {
	if opts := rpc.ReadOf(in); opts != nil && strings.HasPrefix(opts.Datacenter, "dead") {
		w.asked.Add(1)
		<-ctx.Done()
		return ctx.Err()
	}
	if strings.HasPrefix(method, "Zone.") && w.zone == nil {
		return fault.Newf(fault.NotFound, "unknown operation")
	}
	switch out := out.(type) {
	case *rpc.DatacentersReply:
		out.Datacenters = []string{"dc1"}
		for i := range w.dead {
			out.Datacenters = append(out.Datacenters, fmt.Sprint("dead", i))
		}
	case *rpc.LeaderReply:
		out.Leader = "here"
		if w.lost {
			out.Remote = []rpc.RemoteState{{Datacenter: "dead0", State: condition.StateLost}}
		}
	case *rpc.ZoneListReply:
		out.Zones = []dnszone.Info{w.zone.Info()}
	case *rpc.ZoneRecordsReply:
		out.Zone, out.Sets = w.zone.Info(), w.zone.At(in.(*rpc.ZoneRecordsRequest).Name)
	case *rpc.ZoneFetchReply:
		out.Parts = w.zone.PatchFrom(nil).Parts()
	case *rpc.ZoneApplyReply:
		w.writes++
		w.wrote, _ = in.(*rpc.ZoneApplyRequest) // nil for a deletion
	default:
		return w.world.Call(ctx, method, in, out)
	}
	return nil
}

func (*namesWorld) Failing() []failingnames.Name { return nil }

func (w *namesWorld) Top(n int) (s observe.Summary) {
	for range n {
		s.Names = append(s.Names, observe.Count{Name: strings.Repeat(evil, 18), Type: evil, Status: evil, Stale: true, Questions: 1})
	}
	return s
}

func (w *namesWorld) Traffic() (t observe.Traffic) {
	for i := range 362 {
		n := uint64(i / 2) // every other period is empty, which makes the longest paths
		t = append(t, observe.Sample{At: time.Unix(int64(10*i), 0), Totals: observe.Totals{Replies: 4 * n, Missing: n, Failed: n, Stale: n}})
	}
	return t
}

// page answers a request, which is a POST if it has a form, and returns the page.
func (w *namesWorld) page(t *testing.T, path, form string) string {
	t.Helper()
	base := &edge.Base{Caller: w, Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", NodeName: "here"} }}
	blocked := func(path string) bool { return w.closed != "" && strings.HasPrefix(path, w.closed) }
	routes, err := Routes(Config{}, withStubs(Deps{Base: base, DNS: w, Counts: w, Upstreams: upstreamsOfAD{}, Blocked: blocked}))
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodGet, "/ui/dc1/"+path, nil)
	if form != "" {
		r = httptest.NewRequest(http.MethodPost, "/ui/dc1/"+path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	v, err := routes[0].Handle(httptest.NewRecorder(), r)
	if err != nil {
		t.Fatal(err)
	}
	status, _ := v.(edge.WithStatus)
	raw, _ := status.Value.(edge.Raw) // a redirect has none
	return string(raw)
}

func TestHostileDNSNames(t *testing.T) {
	w := withZone(t, 300, strings.Repeat(evil, 40))
	record := "zones/corp.example/" + url.PathEscape("h1."+strings.ReplaceAll(evil, " ", "/")+".corp.example") + "/TXT?edit"
	for _, path := range []string{"dns", "zones/corp.example", record, "search?q=alert", "zones/corp.example?new&name=" + url.QueryEscape(evil)} {
		page := w.page(t, path, "")
		if !strings.Contains(page, "&lt;script&gt;") || strings.Count(page, "<script") != 1 || strings.Contains(page, "ZgotmplZ") {
			t.Errorf("%s lacks the name, or does not escape it: %.3000s", path, page)
		}
		if len(page) > 100<<10 {
			t.Errorf("%s has %d bytes", path, len(page))
		}
	}
}

func TestBlockedZoneForms(t *testing.T) {
	const add, ns = "action=save&index=0&name=a.corp.example&type=A&value=10.0.0.1", "zones/corp.example/corp.example/NS?edit"
	for _, tt := range []struct{ closed, path, form string }{
		{"/v1/dns/records", "zones?new=record", add}, {"/v1/dns/zones", "zones?new=record", add},
		{"/v1/dns/zones/corp.example/records", "zones/corp.example?new", add},
		{"/v1/dns/zones/corp.example", ns, "action=save&index=7&value=ns.example"},
		{"/v1/dns/zones/lab", "zones?new", "action=save&index=0&name=lab"},
		{"/v1/dns/zones", "zones/corp.example?edit", "action=delete&index=7"},
	} {
		w := withZone(t, 0, "")
		if page := w.page(t, tt.path, tt.form); w.writes != 1 {
			t.Fatalf("%s: no write without a block: %s", tt.path, page)
		}
		w.closed = tt.closed
		if page := w.page(t, tt.path, tt.form); w.writes != 1 || !strings.Contains(page, "block_endpoints") {
			t.Errorf("%s ignores the block of %s", tt.path, tt.closed)
		}
	}
}

func TestRecordDeletedMeanwhile(t *testing.T) {
	w := withZone(t, 0, "")
	page := w.page(t, "zones/corp.example/gone.corp.example/A?edit", "action=save&index=5&value=10.0.0.77")
	if w.writes > 0 || !strings.Contains(page, "has deleted this record") || !strings.Contains(page, "10.0.0.77") {
		t.Errorf("%d writes: %s", w.writes, page)
	}
}

func TestNameInZone(t *testing.T) {
	for typed, want := range map[string]string{
		" a ": "a.corp.example.", "@": "corp.example.", "A.Corp.Example": "A.Corp.Example", "xcorp.example": "xcorp.example.corp.example.",
		"a.other.": "a.other.", "": "",
	} {
		if got := nameIn("corp.example.", typed); got != want {
			t.Errorf("%q became %q, want %q", typed, got, want)
		}
	}
}

func TestSearchWithDeadDatacenters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := &namesWorld{world: world{many: 1, name: "web"}, dead: 100}, time.Now()
		page := w.page(t, "search?q=web", "")
		if took := time.Since(began); took != remoteSearchTime || w.asked.Load() != remoteSearches {
			t.Errorf("the search took %s, and asked %d datacenters", took, w.asked.Load())
		}
		for _, want := range []string{"/ui/dc1/services/web-0", "No answer in time from dead0", "nearest 32 of 100"} {
			if !strings.Contains(page, want) {
				t.Errorf("the page lacks %q", want)
			}
		}
		w.dead, w.lost, began = 1, true, time.Now()
		if page := w.page(t, "search?q=web", ""); time.Since(began) > 0 || !strings.Contains(page, "from dead0") {
			t.Errorf("the search has waited %s for a lost datacenter, or does not name it", time.Since(began))
		}
	})
}
