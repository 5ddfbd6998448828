package server_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/metrics"
	"consul.internal/model/capability"
	"consul.internal/model/condition"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// knownSites is a WAN pool whose datacenters take calls and never answer them.
type knownSites struct {
	server.DatacenterPool
	names []string
}

func (k *knownSites) Roster() roster.List { return roster.List{Known: k.names} }

func (*knownSites) Call(ctx context.Context, _ string, _, _ any) error {
	<-ctx.Done()
	return ctx.Err()
}

func (k *knownSites) attach(n int, d *server.Deps) {
	for i := range n {
		k.names = append(k.names, fmt.Sprintf("site%03d", i))
	}
	d.Datacenters, d.Remote = k, k
	d.Mirror = func(string) view.MirrorStatus { return view.MirrorStatus{Heard: true, Connected: true} }
}

func TestOverviewMergesLinksAndProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := func(name string, peers []rpc.Caller, links ...condition.Link) *server.Server {
			s, _ := servertest.OpenAs(t, true, 20*time.Second, func(c *backend.Config, d *server.Deps) {
				new(knownSites).attach(100, d)
				c.Node = name
				d.Peers = func() []rpc.Caller { return peers }
				d.Links = func() []condition.Link { return links }
				d.Problems = func() []condition.FederationProblem {
					return []condition.FederationProblem{{Datacenter: "site007", Text: "a clone"}}
				}
			})
			return s
		}
		refused := condition.Link{Address: "hub:8300", Problem: "another CA"}
		second := open("s2", nil, refused,
			condition.Link{Address: "192.0.2.1:40001", Incoming: true, Up: true, Datacenter: "site001", Problem: "it drops"},
			condition.Link{Address: "192.0.2.1:40002", Incoming: true, Up: true, Datacenter: "site001", Problem: "it drops"})
		first := open("s1", []rpc.Caller{second, new(knownSites)}, refused,
			condition.Link{Address: "192.0.2.2:8300", Up: true, Datacenter: "site002", RTT: time.Millisecond},
			condition.Link{Address: "192.0.2.3:8300", Datacenter: "site003"})
		began := time.Now()
		out := servertest.Do(t, first, rpc.FederationOverview, &rpc.FederationOverviewRequest{})
		if took := time.Since(began); took != rpc.OverviewWait || len(out.Datacenters) != 101 || len(out.Links) != 6 {
			t.Fatalf("after %v: %d datacenters, %d links", took, len(out.Datacenters), len(out.Links))
		}
		var got []string
		for _, p := range out.Problems {
			got = append(got, p.String())
		}
		want := []string{
			"the link to hub:8300 is down: another CA (found by s1, s2)",
			"site001: the link from 192.0.2.1: it drops (found by s2)",
			"site003: the link to 192.0.2.3:8300 is down: check the server at its other end (found by s1)",
			"site007: a clone (found by s1, s2)",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got\n%s", strings.Join(got, "\n"))
		}
		if sites := out.Datacenters[1:]; sites[2].Path != "link" || *sites[2].RTT != time.Millisecond || sites[3].Path != "direct" {
			t.Errorf("datacenters = %+v, want the first over a link with an RTT of 1ms, and the second direct", sites[2:4])
		}
		if !slices.ContainsFunc(out.Notes, func(n string) bool { return strings.Contains(n, "a server of dc1 are missing") }) {
			t.Errorf("no note names the silent server: %v", out.Notes)
		}
	})
}

func TestFederationMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sites := new(knownSites)
		s := servertest.OpenWith(t, func(d *server.Deps) {
			sites.attach(1000, d)
			d.Links = func() []condition.Link {
				return []condition.Link{{Up: true, Datacenter: "site002", RTT: 250 * time.Millisecond}, {Address: "hub:8300"}}
			}
			d.Mirror = func(dc string) view.MirrorStatus {
				if dc == "site001" {
					return view.MirrorStatus{State: view.State{Stale: true, Lost: true, Age: time.Minute}, Heard: true}
				}
				return view.MirrorStatus{Heard: true, Connected: true}
			}
		})
		r := metrics.New(metrics.Config{Prefix: "consul", Retention: time.Minute, Filter: metrics.Filter{Default: true}})
		s.PublishMetrics(r)
		page := func() string {
			time.Sleep(metrics.Interval)
			return string(r.PrometheusText())
		}
		text := page()
		for _, want := range []string{
			`datacenters{state="ok"} 999`, `datacenters{state="lost"} 1`, `links{state="up"} 1`, `links{state="down"} 1`, "problems 1",
			`primary{datacenter="dc1"} 1`, `up{datacenter="site000"} 1`, `up{datacenter="site001"} 0`,
			`path{datacenter="site000"} 1`, `path{datacenter="site001"} 0`, `path{datacenter="site002"} 2`,
			`rtt_seconds{datacenter="site002"} 0.25`, `names_age_seconds{datacenter="site001"} 60`,
		} {
			if !strings.Contains(text, "\nconsul_federation_"+want+"\n") {
				t.Errorf("there is no %s", want)
			}
		}
		if n := strings.Count(text, "\nconsul_federation_up{"); n != 255 || strings.Contains(text, "series_refused") {
			t.Errorf("%d remote datacenters have series", n)
		}
		sites.names = nil
		if text := page(); strings.Contains(text, `datacenter="site`) {
			t.Errorf("a removed datacenter has series:\n%s", text)
		}
	})
}

func TestOverviewNamesOlderData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := servertest.OpenWith(t, func(d *server.Deps) {
			new(knownSites).attach(1, d)
			d.Mirror = func(string) view.MirrorStatus {
				return view.MirrorStatus{State: view.State{Stale: true, Lost: true, Age: time.Minute}, Heard: true, Behind: 166}
			}
		})
		out := servertest.Do(t, s, rpc.FederationOverview, &rpc.FederationOverviewRequest{Local: true})
		if got := fmt.Sprint(out.Problems); !strings.Contains(got, "site000: its data are older") || !strings.Contains(got, "reaches 166") {
			t.Errorf("problems: %s", got)
		}
	})
}

func TestUnsupportedDatacenterIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := servertest.OpenWith(t, func(d *server.Deps) {
			new(knownSites).attach(2, d)
			d.RemoteServers = func() []backend.RemoteServer {
				return []backend.RemoteServer{
					{Name: "seven", Datacenter: "site000", Level: capability.SignOn},
					{Name: "eight", Datacenter: "site001", Level: capability.KeptCopies}, {Name: "unknown", Datacenter: "site001"},
				}
			}
		})
		problems := servertest.Do(t, s, rpc.FederationOverview, &rpc.FederationOverviewRequest{Local: true}).Problems
		const want = "site000: servers there (seven) run an unsupported release"
		if len(problems) != 1 || !strings.HasPrefix(problems[0].String(), want) {
			t.Errorf("got the problems %v, want only %q", problems, want)
		}
	})
}
