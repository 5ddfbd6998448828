package federation_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// longOutage separates the server near from the server far for 30 days.
//
// Whole agents cannot run for that long in a test. The servers therefore ask serf to reap them after a minute, and the days pass while
// all agents are off. Package wan tests the real timeout.
type longOutage struct {
	*lab.Cluster
	token     string
	near, far string
	sites     map[string]string // the datacenters of near and far
	others    []string          // client agents of near
}

func (o longOutage) name(key string) string { return "web.service." + o.sites[key] }

// answers holds if each agent's answer for the other side begins with want.
func (o longOutage) answers(want string) lab.Look {
	return func() error {
		asked := map[string]string{o.near: o.far, o.far: o.near}
		for _, key := range o.others {
			asked[key] = o.far
		}
		for at, about := range asked {
			if got := o.Nodes[at].Ask(o.name(about)); got != want+" "+o.Nodes[about].IP {
				return fmt.Errorf("%s answers %q for %s, want %s", at, got, o.name(about), want)
			}
		}
		return nil
	}
}

// status holds if the report at near has a state and a text.
func (o longOutage) status(state situation.State, text string) lab.Look {
	return func() error {
		_, body := o.Nodes[o.near].Send(o.token, "GET "+situation.Path)
		ok := strings.Contains(body, fmt.Sprintf(`"State":%q,"Servers"`, state)) && strings.Contains(body, text)
		return lab.Unless(ok, "the status is %s, want %s and %q", body, state, text)
	}
}

// cut separates the sides, and waits until serf has reaped their members.
func (o longOutage) cut() {
	o.Eventually(time.Minute, "before the cut", o.answers("NOERROR"))
	for _, key := range []string{o.near, o.far} {
		if o.sites[key] != "shop" { // a hub refuses this tag from a branch
			o.Must(o.Nodes[key].Pools.WAN().SetTag(gossip.TagReconnect, "1m"))
		}
	}
	time.Sleep(5 * time.Second) // the tags spread
	o.Net.Cut(o.Nodes[o.near].IP, o.Nodes[o.far].IP)
	time.Sleep(4 * time.Minute)
	if m, listed := o.Nodes[o.far].Pools.WAN().Member(o.Nodes[o.near].Pools.WAN().Local().Name); listed {
		o.T.Fatalf("serf has not reaped %+v", m)
	}
}

// restart stops all agents for a time, and runs them for ten minutes.
func (o longOutage) restart(after time.Duration) {
	for _, key := range o.Order {
		o.Must(o.Stop(o.Nodes[key]))
	}
	time.Sleep(after)
	o.Up(o.Order...)
	time.Sleep(10 * time.Minute)
}

func (o longOutage) run() {
	stale, forget := o.answers("NOERROR stale"), "consul federation forget "+o.sites[o.far]
	o.cut()
	o.Now("after serf has reaped", stale, o.status(situation.Down, "datacenter-lost"))
	o.Now("before the timeout", func() error {
		return lab.Unless(o.status(situation.Down, forget)() != nil, "status advises %q", forget)
	})
	o.restart(30 * 24 * time.Hour)
	o.Now("after 30 days", stale, o.status(situation.Down, forget), o.status(situation.Down, `"Cause":"datacenter-absent"`))
	o.Net.HealAll()
	o.Eventually(2*time.Minute, "after the cut", o.answers("NOERROR"), o.status(situation.Healthy, ""), func() error {
		m, _ := o.Nodes[o.near].Pools.WAN().Member(o.Nodes[o.far].Pools.WAN().Local().Name)
		return lab.Unless(m.Status == gossip.StatusAlive, "the status of %s is %s", o.far, m.Status)
	})
}

// withJoinedSites has two datacenters that know each other only from "consul join -wan", unless flags say more.
func withJoinedSites(t *testing.T, flags []string, test func(longOutage)) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		for i, key := range []string{"near", "far"} {
			own := []string{fmt.Sprint("-datacenter=dc", i+1), `-hcl=primary_datacenter = "dc1" service { name = "web" }`}
			c.Add(lab.Spec{Key: key, Server: true, Expect: 1, Flags: append(own, flags...)})
		}
		c.Add(lab.Spec{Key: "client", Join: []string{"near"}})
		c.Up(c.Order...)
		_, err := c.Nodes["far"].Pools.WAN().Join(t.Context(), []string{c.Nodes["near"].IP})
		c.Must(err)
		test(longOutage{Cluster: c, near: "near", far: "far", others: []string{"client"}, sites: map[string]string{"near": "dc1", "far": "dc2"}})
	})
}

func withEnrolledSite(t *testing.T, site string, role trust.Role, test func(longOutage)) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Insist("fra1", "PUT /v1/agent/service/register", `{"Name": "web"}`)
		f.Enrol("far", role, site)
		test(longOutage{Cluster: f.Cluster, token: f.Root, near: "fra1", far: "far", sites: map[string]string{"fra1": "fra", "far": site}})
	})
}

func TestLongOutage(t *testing.T) {
	t.Run("join -wan", func(t *testing.T) { withJoinedSites(t, nil, longOutage.run) })
	t.Run("retry_join_wan", func(t *testing.T) { withJoinedSites(t, []string{"-retry-join-wan=near"}, longOutage.run) })
	t.Run("enrolled", func(t *testing.T) { withEnrolledSite(t, "ams", trust.NewDatacenter, longOutage.run) })
	t.Run("branch", func(t *testing.T) { withEnrolledSite(t, "shop", trust.NewBranch, longOutage.run) })
}

// wantEnded checks that near denies the names of far and reports nothing, also after a restart.
func (o longOutage) wantEnded() {
	denied := func() error {
		got := o.Nodes[o.near].Ask(o.name(o.far))
		return lab.Unless(got == "NXDOMAIN", "the answer is %q, want NXDOMAIN", got)
	}
	o.Eventually(time.Minute, "the site has ended", denied, o.status(situation.Healthy, ""))
	o.Must(o.Stop(o.Nodes[o.near]))
	o.Up(o.near)
	time.Sleep(10 * time.Minute)
	o.Now("after a restart", denied, o.status(situation.Healthy, ""))
}

// endBy sends a request to near, which knows far only from its disk.
func (o longOutage) endBy(request string) {
	o.cut()
	o.Down(o.far)
	o.Must(o.Stop(o.Nodes[o.near]))
	o.Up(o.near)
	o.Eventually(time.Minute, "before the command", o.status(situation.Down, "datacenter-lost"))
	if status, reply := o.Nodes[o.near].Send(o.token, request); status != http.StatusOK {
		o.T.Fatalf("%s: %d %s", request, status, reply)
	}
	o.wantEnded()
}

func TestEndedSiteRaisesNoAlarm(t *testing.T) {
	for name, end := range map[string]func(longOutage){
		"forget":      func(o longOutage) { o.endBy("PUT /v1/operator/federation/forget/dc2") },
		"force-leave": func(o longOutage) { o.endBy("PUT /v1/agent/force-leave/far.dc2?wan=1") },
		"leave": func(o longOutage) {
			o.Eventually(time.Minute, "before the leave", o.answers("NOERROR"))
			o.Must(o.Leave(o.Nodes[o.far]))
			o.wantEnded()
		},
	} {
		t.Run(name, func(t *testing.T) { withJoinedSites(t, nil, end) })
	}
	t.Run("revoke", func(t *testing.T) {
		withEnrolledSite(t, "ams", trust.NewDatacenter, func(o longOutage) { o.endBy(`PUT /v1/enrolment/revoke {"Site": "ams"}`) })
	})
}
