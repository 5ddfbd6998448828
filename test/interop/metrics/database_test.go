package metrics

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"consul.internal/test/harness"
)

// pageLimit is the time within which an incident must page.
const pageLimit = 2 * time.Minute

// site is a datacenter with a server, a client agent beside the database, and a client agent that the application asks.
type site struct {
	name            string
	server, db, app agent
}

// TestDatabaseIncidents runs PostgreSQL in dc1 and dc2, an application in each of three datacenters, and Prometheus with the guide's
// intervals. It takes a quarter of an hour, and needs PostgreSQL's programs in the PATH.
func TestDatabaseIncidents(t *testing.T) {
	harness.NotInCI(t, "it waits for real alerts")
	harness.Need(t, "prometheus", "initdb", "postgres", "psql", "pg_isready")
	var sites []*site
	var targets []string
	for i := range 3 {
		s := newSite(t, fmt.Sprint("dc", i+1), sites)
		sites, targets = append(sites, s), append(targets, s.server.Addr+":8500", s.app.Addr+":8500")
	}
	one, two := sites[0], sites[1]
	policy := func(name, fields string) {
		one.server.must(http.MethodPut, "/v1/config", fmt.Sprintf(`{"Kind":"traffic-policy","Name":%q,%s}`, name, fields))
	}
	const database = `"MaxStale":"5s","Meta":{"single":"primary"},"Failover":`
	policy("db", database+`["dc1","dc2"]`)
	policy("web", `"Failover":["dc1","dc2"]`)
	for i, s := range sites[:2] {
		s.runPostgres(t)
		s.registerDatabase([]string{"primary", "replica"}[i])
		s.registerWeb("web-1")
	}
	ctx, cancel := context.WithCancel(t.Context())
	var applications sync.WaitGroup
	defer applications.Wait()
	defer cancel()
	for _, s := range sites {
		harness.Within(t, patience, "the first query in "+s.name, func() error { return s.query(ctx) })
		applications.Go(func() { s.keepQuerying(ctx) })
	}
	p := startPrometheus(t, one.app.Addr, targets)
	p.await("all targets", "sum(up)", strconv.Itoa(len(targets)))

	// Each harmless event lasts longer than any alert waits.
	p.staysQuiet("a deploy, and then a failover", func() {
		one.db.must(http.MethodPut, "/v1/agent/service/deregister/web-1", "")
		one.registerWeb("web-2")
		one.db.must(http.MethodPut, "/v1/agent/check/fail/service:web-2", "")
	})
	p.await("the warning", `count(ALERTS{alertname="ConsulServiceFailedOver",alertstate="firing"})`, "1")
	p.staysQuiet("a drain", func() {
		one.db.must(http.MethodPut, "/v1/agent/check/pass/service:web-2", "")
		two.server.must(http.MethodPut, "/v1/drain", `{"Service":"web","Node":"db-dc2","For":"1h"}`)
		two.db.must(http.MethodPut, "/v1/agent/check/fail/service:web-1", "")
	})
	two.db.must(http.MethodPut, "/v1/agent/check/pass/service:web-1", "")

	p.pages("the database's agent stops", "ConsulNameFails", func() { one.db.Stop(t, syscall.SIGTERM) }, func() { one.startClient(t, &one.db, "db") })
	p.pages("a policy empties the name", "ConsulNameFails", func() { policy("db", database+"[]") }, func() { policy("db", database+`["dc1","dc2"]`) })

	freeze := func(signal syscall.Signal) {
		harness.Must(t, one.server.Cmd.Process.Signal(signal), one.db.Cmd.Process.Signal(signal), one.app.Cmd.Process.Signal(signal))
	}
	freeze(syscall.SIGSTOP)
	two.registerDatabase("primary")
	harness.Within(t, patience, "the failover", func() error {
		addrs, err := sites[2].resolve(ctx, "primary.db")
		if !slices.Equal(addrs, []string{two.db.Addr}) {
			return fmt.Errorf("got %v, %v", addrs, err)
		}
		return nil
	})
	p.pages("the former primary returns", "ConsulTwoPrimaries", func() { freeze(syscall.SIGCONT) }, func() { one.registerDatabase("replica") })
}

func newSite(t *testing.T, name string, earlier []*site) *site {
	flags := []string{"-datacenter=" + name, "-node=server-" + name, "-dns-port=8600", "-hcl", `primary_datacenter = "dc1"`}
	if len(earlier) > 0 {
		flags = append(flags, "-retry-join-wan="+earlier[0].server.Addr)
	}
	s := &site{name, start(t, flags...), agent{new(harness.Agent), t}, agent{new(harness.Agent), t}}
	s.startClient(t, &s.db, "db")
	s.startClient(t, &s.app, "app")
	return s
}

func (s *site) startClient(t *testing.T, a *agent, role string) {
	a.Start(t, "-data-dir=data", "-datacenter="+s.name, "-node="+role+"-"+s.name, "-retry-join="+s.server.Addr, "-enable-script-checks")
	a.AwaitLeader(t)
}

// runPostgres starts a database at the address of the site's agent for it. PostgreSQL refuses to run as root.
func (s *site) runPostgres(t *testing.T) {
	dir := harness.Good(os.MkdirTemp("", "postgres"))(t) // the test's own directories are closed to other users
	t.Cleanup(func() { harness.Must(t, os.RemoveAll(dir)) })
	attributes := new(syscall.SysProcAttr)
	if os.Getuid() == 0 {
		id := harness.Good(strconv.Atoi(harness.Good(user.Lookup("nobody"))(t).Uid))(t)
		attributes.Credential = &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}
		harness.Must(t, os.Chown(dir, id, id))
	}
	initdb := exec.CommandContext(t.Context(), "initdb", "--no-sync", "--auth=trust", "--username=app", "--pgdata="+dir)
	initdb.SysProcAttr, initdb.Dir = attributes, dir
	if out, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb failed: %v\n%s", err, out)
	}
	harness.Write(t, filepath.Join(dir, "pg_hba.conf"), "host all all 127.0.0.0/8 trust\n")
	postgres := exec.Command("postgres", "-D", dir, "-h", s.db.Addr, "-k", dir)
	postgres.SysProcAttr, postgres.Dir = attributes, dir
	server := harness.Serve(t, postgres)
	t.Cleanup(func() { server.Stop(t, syscall.SIGINT) })
}

func (s *site) registerDatabase(tag string) {
	s.db.must(http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"Name":"db","Port":5432,"Tags":[%q],
		"Check":{"Args":["pg_isready","-h",%q],"Interval":"2s"}}`, tag, s.db.Addr))
}

func (s *site) registerWeb(id string) {
	s.db.must(http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"Name":"web","ID":%q,"Check":{"TTL":"1h","Status":"passing"}}`, id))
}

func (s *site) resolve(ctx context.Context, service string) ([]string, error) {
	names := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.app.Addr+":8600")
	}}
	return names.LookupHost(ctx, service+".service.consul.")
}

// query is one request of the application.
func (s *site) query(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if _, err := s.resolve(ctx, "web"); err != nil {
		return err
	}
	addrs, err := s.resolve(ctx, "primary.db")
	if err != nil {
		return err
	}
	return exec.CommandContext(ctx, "psql", "-h", addrs[0], "-U", "app", "-c", "select 1", "postgres").Run()
}

func (s *site) keepQuerying(ctx context.Context) {
	tick := time.NewTicker(3 * time.Second)
	defer tick.Stop()
	for ctx.Err() == nil {
		_ = s.query(ctx) // it fails during an incident
		<-tick.C
	}
}

func startPrometheus(t *testing.T, addr string, targets []string) prometheus {
	dir := t.TempDir()
	file := harness.Write(t, filepath.Join(dir, "prometheus.yml"), fmt.Sprintf(`
rule_files: [%q]
scrape_configs:
  - job_name: consul
    scrape_interval: 10s
    metrics_path: /v1/agent/metrics
    params: {format: [prometheus]}
    static_configs: [{targets: ["%s"]}]
`, harness.Good(filepath.Abs(rules))(t), strings.Join(targets, `", "`)))
	harness.Serve(t, exec.Command("prometheus", "--config.file="+file, "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+addr+":9090"))
	return prometheus{t, "http://" + addr + ":9090"}
}

// paging returns the critical alerts that fire.
func (p prometheus) paging() (names []string) {
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	harness.Must(p.t, p.get("/api/v1/query?query="+url.QueryEscape(`ALERTS{severity="critical",alertstate="firing"}`), &answer))
	for _, r := range answer.Data.Result {
		names = append(names, r.Metric["alertname"])
	}
	return names
}

func (p prometheus) staysQuiet(event string, cause func()) {
	cause()
	end := time.Now().Add(pageLimit)
	harness.Within(p.t, 2*pageLimit, "the end of "+event, func() error {
		if names := p.paging(); len(names) > 0 {
			p.t.Fatalf("%s pages with %v", event, names)
		}
		if time.Now().Before(end) {
			return fmt.Errorf("it lasts until %v", end)
		}
		return nil
	})
}

func (p prometheus) pages(incident, alert string, cause, repair func()) {
	has := func(want bool) func() error {
		return func() error {
			if names := p.paging(); slices.Contains(names, alert) != want {
				return fmt.Errorf("the pages are %v", names)
			}
			return nil
		}
	}
	began := time.Now()
	cause()
	harness.Within(p.t, pageLimit-time.Since(began), "a page when "+incident, has(true))
	p.t.Logf("%s: %v after %v", incident, p.paging(), time.Since(began).Round(time.Second))
	repair()
	harness.Within(p.t, pageLimit, "the end of the page when "+incident, has(false))
}
