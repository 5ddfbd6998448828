package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/condition"
	"consul.internal/rpc"
)

// federated returns a world with n datacenters. dc7 is dead, dc5 is relayed, and one of the two links to dc3 is down.
func federated(n int, prefix string) *world {
	return &world{many: 3, name: "web", status: catalog.Passing, edit: func(reply any) error {
		for i := 1; i <= n; i++ {
			name := fmt.Sprint(prefix, i)
			if i == 1 {
				name = "dc1"
			}
			dc := condition.Datacenter{
				Datacenter: name, State: condition.StateOK, Path: condition.PathDirect, RTT: new(time.Duration(i) * 3 * time.Millisecond),
			}
			switch i {
			case 3:
				dc.Path = condition.PathLink
			case 5:
				dc.Path, dc.ViaDatacenter = condition.PathRelayed, prefix+"2"
			case 7:
				dc.State, dc.Path, dc.RTT = condition.StateLost, condition.PathNone, nil
			}
			switch out := reply.(type) {
			case *rpc.DatacentersReply:
				out.Datacenters = append(out.Datacenters[:i-1], name)
			case *rpc.LeaderReply:
				if i > 1 {
					out.Remote = append(out.Remote, rpc.RemoteState{Datacenter: name, State: dc.State, Connected: i != 7})
				}
			case *rpc.AutopilotStateReply:
				out.Servers = map[string]rpc.AutopilotServer{"a": {Healthy: true}, "b": {Healthy: true}, "c": {Healthy: true}}
			case *condition.Overview:
				out.Server, out.Primary, out.Datacenters = "server-1", "dc1", append(out.Datacenters, dc)
				if i == 3 {
					out.Links = []condition.ServerLink{
						{LocalServer: "server-1", Link: condition.Link{Datacenter: name, Server: "hub-1", Address: "192.0.2.1:8300", Up: true, RTT: *dc.RTT}},
						{LocalServer: "server-1", Link: condition.Link{Datacenter: name, Server: "hub-2", Address: "192.0.2.2:8300"}},
					}
					out.Problems = []condition.ReportedProblem{
						{FederationProblem: condition.FederationProblem{Datacenter: name, Text: "the link is down"}},
					}
				}
			}
		}
		return nil
	}}
}

func wordsOf(page string) string {
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, " ")), " ")
}

func TestFederationPicture(t *testing.T) {
	for _, tt := range []struct {
		n, drawn int
		prefix   string
	}{{7, 7, "dc"}, {100, 100, "dc"}, {300, 64, "dc"}, {100, 7, evil}} {
		h := serve(t, federated(tt.n, tt.prefix), false, Config{})
		page := get(h, "/ui/dc1/datacenters").Body.String()
		if got := strings.Count(page, `<a class="site `); got < tt.drawn || len(page) > 100<<10 || strings.Contains(page, "<script>alert") {
			t.Errorf("%+v: %d datacenters in %d bytes", tt, got, len(page))
		}
		if tt.prefix == evil {
			continue
		}
		for _, want := range []string{
			"direct 6.00 ms dc2", "1 of 2 links down 9.00 ms dc3", "relayed by dc2 15 ms dc5", "lost dc7 lost", "hub-2 in dc3 down",
		} {
			if !strings.Contains(wordsOf(page), want) {
				t.Errorf("%+v: no %q in %.2000s", tt, want, wordsOf(page))
			}
		}
	}
}

func TestAlarmOnEveryPage(t *testing.T) {
	lost := serve(t, federated(7, "dc"), true, Config{})
	leaderless := serve(t, &world{many: 3, name: "web", edit: func(reply any) error {
		if out, ok := reply.(*rpc.LeaderReply); ok {
			out.Leader = ""
		}
		return nil
	}}, true, Config{})
	for _, path := range everyPage("web") {
		if path == "web/services" { // it is asked for as a datacenter
			continue
		}
		if page := wordsOf(get(lost, "/ui/"+path).Body.String()); !strings.Contains(page, "Datacenter dc7 is") {
			t.Errorf("%s hides the lost datacenter: %.500s", path, page)
		}
		if page := wordsOf(get(leaderless, "/ui/"+path).Body.String()); !strings.Contains(page, "Quorum is lost in dc1") ||
			!strings.Contains(page, "writes fail") {
			t.Errorf("%s hides the lost quorum: %.500s", path, page)
		}
	}
}

// withoutLeader is a Caller whose servers have no leader. It fails the test for a read that would wait for one.
type withoutLeader struct {
	*world
	t *testing.T
}

func (w withoutLeader) Call(ctx context.Context, method string, in, out any) error {
	if _, ok := out.(*rpc.LeaderReply); ok {
		return nil
	}
	if opts := rpc.ReadOf(in); opts != nil && opts.Consistency != rpc.Stale {
		w.t.Errorf("%s waits for a leader", method)
	}
	return w.world.Call(ctx, method, in, out)
}

func TestPagesDoNotWaitForLeader(t *testing.T) {
	base := &edge.Base{
		Caller:   withoutLeader{&world{many: 2, name: "web"}, t},
		Settings: func() edge.Settings { return edge.Settings{Datacenter: "dc1", ACLs: true} },
	}
	routes, err := Routes(Config{}, withStubs(Deps{Base: base}))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"overview", "servers", "datacenters", "datacenters/dc1", "changes", "kv/", "kv/a/edit"} {
		if _, err := routes[0].Handle(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/ui/dc1/"+path, nil)); err != nil {
			t.Errorf("serving page %s failed: %v", path, err)
		}
	}
}

// TestAlarmWakesLivePage checks a page whose own data do not change.
func TestAlarmWakesLivePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dies := time.Now().Add(10 * time.Second)
		h := serve(t, &world{many: 1, name: "web", edit: func(reply any) error {
			if out, ok := reply.(*rpc.LeaderReply); ok && time.Now().After(dies) {
				out.Remote = []rpc.RemoteState{{Datacenter: "dc2", State: condition.StateLost}}
			}
			return nil
		}}, false, Config{})
		r := get(h, "/ui/dc1/services?.live="+get(h, "/ui/dc1/services?.live=new").Header().Get("X-Live"))
		if r.Code != http.StatusOK || !strings.Contains(wordsOf(r.Body.String()), "dc2 is lost") || time.Since(dies) > 2*serversInterval {
			t.Errorf("%d after %s: %.300s", r.Code, time.Since(dies), r.Body)
		}
	})
}

// TestStatusWithoutPaths checks servers that report neither remote states nor paths.
func TestStatusWithoutPaths(t *testing.T) {
	h := serve(t, &world{many: 2, name: "web", status: catalog.Critical, failing: rpc.FederationOverview.Name}, false, Config{})
	for path, want := range map[string]string{"overview": "dc2 up", "datacenters": "did not report the paths", "datacenters/dc2": "dc2 up"} {
		if r := get(h, "/ui/dc1/"+path); r.Code != http.StatusOK || !strings.Contains(wordsOf(r.Body.String()), want) {
			t.Errorf("page %s = %d %s, want 200 with %q", path, r.Code, wordsOf(r.Body.String()), want)
		}
	}
}

func TestOutageHasNoTransportError(t *testing.T) {
	for _, kind := range []fault.Kind{fault.NoRoute, fault.NoLeader} {
		if p, _ := problemOf(fault.Newf(kind, "rpc error: code = Unavailable")); !p.Outage || strings.Contains(p.Text, "rpc") {
			t.Errorf("problemOf(%v) = %+v, want an outage without the RPC error's text", kind, p)
		}
	}
}

func TestGroupCauses(t *testing.T) {
	var causes []*summary.Cause
	for _, c := range []catalog.Check{
		{Node: "a", CheckID: catalog.NodeMaintenance, Status: catalog.Critical, Notes: "kernel"},
		{Node: "a", ServiceID: "web", ServiceName: "web", Status: catalog.Warning, Output: "refused"},
		{Node: "a", ServiceID: "db", ServiceName: "db", Status: catalog.Critical, Output: "refused"},
		{Node: "b", ServiceID: "api", ServiceName: "api", Status: catalog.Critical, Output: "refused\n"},
		{Node: "c", CheckID: "disk", Status: catalog.Critical},
		{Node: "d", CheckID: "disk", Status: catalog.Critical},
	} {
		causes = append(causes, &summary.Cause{Check: &c, Nodes: few([]string{c.Node})})
	}
	got := ""
	for _, g := range summary.Groups(causes) {
		got += fmt.Sprint(g.State, g.Services.First, g.Nodes.First, "; ")
	}
	if want := "critical[api db] [a b]; critical[] [c]; critical[] [d]; warning[web] [a]; maintenance[] [a]; "; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestGroupShowsRealOutput(t *testing.T) {
	var causes []*summary.Cause
	for _, output := range []string{"GET http://10.0.0.1:80/health: 503", "GET http://10.0.0.2:80/health: 503"} {
		causes = append(causes, &summary.Cause{Check: &catalog.Check{ServiceID: "web", Status: catalog.Critical, Output: output}})
	}
	if got := summary.Groups(causes); len(got) != 1 || got[0].Text != causes[0].Check.Output || !got[0].Varies {
		t.Errorf("Groups = %d groups, first %+v; want one that varies, with the first output", len(got), got[0])
	}
}

func TestVotersOf(t *testing.T) {
	for statuses, want := range map[[3]string]string{{"alive", "failed", ""}: "3 [b c:8300]", {"alive", "alive", "alive"}: "3 []"} {
		raft := &rpc.RaftConfigurationReply{Servers: []*rpc.RaftServer{{Node: "replica"}}}
		for i, name := range []string{"a", "b", "c"} {
			raft.Servers = append(raft.Servers, &rpc.RaftServer{Node: name, Address: name + ":8300", Voter: true, Status: statuses[i]})
		}
		if got := fmt.Sprint(situation.VotersOf(raft, nil)); got != want {
			t.Errorf("VotersOf(%q) = %s, want %s", statuses, got, want)
		}
	}
}

func TestOnlyThirdDatacenterRelays(t *testing.T) {
	for via, want := range map[string]wire{
		"dc1": {healthy, "direct", false, time.Second}, "dc2": {healthy, "direct", false, time.Second},
		"dc3": {healthy, "relayed by dc3", true, time.Second},
	} {
		f := &federation{Hub: &site{Name: "dc1"}}
		to := &site{Name: "dc2", Status: condition.Datacenter{Path: condition.PathRelayed, ViaDatacenter: via, RTT: new(time.Second)}}
		if got := f.wireTo(to); got != want {
			t.Errorf("through a server of %s: got %+v, want %+v", via, got, want)
		}
	}
}

func TestBoxSaysWhatIsDown(t *testing.T) {
	h := serve(t, &world{many: 1, name: "web", status: catalog.Critical}, false, Config{})
	picture, _, _ := strings.Cut(get(h, "/ui/dc1/datacenters").Body.String(), "</figure>")
	if !strings.Contains(wordsOf(picture), "1 service down") {
		t.Error(wordsOf(picture))
	}
}

func TestOverviewWithoutLogin(t *testing.T) {
	page := wordsOf(pageWith(t, &world{name: "leader"}, nil, "", "overview"))
	if strings.Contains(page, "0 services") || !strings.Contains(page, "services hidden") ||
		!strings.Contains(page, "Services and nodes are hidden") {
		t.Error(page)
	}
	if _, main, _ := strings.Cut(page, "Overview of dc1"); strings.Count(main, "Log in") != 1 || !strings.Contains(main, "/etc/consul.token") {
		t.Errorf("want one login below the header, and the place of the token: %s", main)
	}
	if page := wordsOf(pageWith(t, new(world), nil, `service_prefix "" { policy = "read" }`, "overview")); !strings.Contains(page, "0 services") {
		t.Error(page)
	}
}

func TestLostReplyIsAnOutage(t *testing.T) {
	w := &world{edit: func(any) error { return fault.Newf(fault.Unknown, "the change may or may not have happened") }}
	page := get(serve(t, w, false, Config{}), "/ui/dc1/servers").Body.String()
	if !strings.Contains(page, "Not reachable") || strings.Contains(page, "may or may not") {
		t.Errorf("the page should report an outage, and no change: %s", page)
	}
}
