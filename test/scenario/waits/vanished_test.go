package waits_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

func (o operator) forceLeave(at, key, parameters string) {
	o.T.Helper()
	o.send(at, "PUT /v1/agent/force-leave/"+o.Nodes[key].Name+parameters)
}

// follower returns one of the servers that does not lead.
func follower(s *lab.Sites, keys ...string) string {
	return keys[slices.IndexFunc(keys, func(key string) bool { return key != s.Leader().Key })]
}

func TestClientVanishesDuringWait(t *testing.T) {
	for name, vanish := range map[string]func(*lab.Sites, operator){
		"leaves": func(s *lab.Sites, _ operator) { s.Must(s.Leave(s.Nodes["2c1"])) },
		"is pruned": func(s *lab.Sites, o operator) {
			s.Down("2c1")
			time.Sleep(15 * time.Second)
			o.forceLeave("2s1", "2c1", "?prune")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withApp(t, "1s1 2s1 2c1", nil, func(s *lab.Sites, o operator) {
				cutServerPort(s, "2c1")
				gap := "unknown " + s.Nodes["2c1"].Name + " (dc2) left or was removed"
				during(func() { o.run("1s1", drainW1+" -wait", 4, "2 of 3 agents", gap) }, func() { vanish(s, o) })
				o.run("1s1", drainW1+" -wait", 0, "2 of 2 agents")
			})
		})
	}
}

func TestClientThatReturnsClosesItsGap(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		cutServerPort(s, "1c1")
		during(func() { o.run("1s1", drainW1+" -wait -timeout=2m", 0, "2 of 2 agents") }, func() {
			s.Must(s.Leave(s.Nodes["1c1"]))
			time.Sleep(15 * time.Second)
			s.Net.HealAll()
			s.Up("1c1")
		})
	})
}

func TestVanishedClientOutlastsTheLeader(t *testing.T) {
	withApp(t, "1s1 1s2 1s3 1c1 1c2", nil, func(s *lab.Sites, o operator) {
		cutServerPort(s, "1c1")
		gap := s.Nodes["1c1"].Name + " (dc1) left or was removed"
		during(func() { o.run("1c2", drainW1+" -wait -timeout=90s", 4, "4 of 5 agents", gap) }, func() {
			s.Must(s.Leave(s.Nodes["1c1"]))
			time.Sleep(15 * time.Second)
			leader := s.Leader().Key
			s.Down(leader)
			time.Sleep(5 * time.Second)
			s.Up(leader)
		})
	})
}

// TestNewcomerDoesNotReplaceUnnamedClient uses a token that may not read 1c1, so the command cannot name it to the next leader.
func TestNewcomerDoesNotReplaceUnnamedClient(t *testing.T) {
	acls := func(string) string { return lab.Denying(lab.RootToken, false) }
	for name, replaced := range map[string]bool{"replaced": true, "stays": false} {
		t.Run(name, func(t *testing.T) {
			withApp(t, "1s1 1s2 1s3 1c1 1c2", acls, func(s *lab.Sites, _ operator) {
				narrow := operator{s.Cluster, s.TokenWith("1s1", acl.Policy{Name: "narrow", Rules: `operator = "write"`}).SecretID}
				exit, text := 0, "5 of 5 agents"
				if replaced {
					exit, text = 4, "an unconfirmed agent may have vanished"
				}
				cutServerPort(s, "1c1")
				during(func() { narrow.run("1c2", drainW1+" -wait -timeout=90s", exit, text) }, func() {
					if replaced {
						s.Must(s.Leave(s.Nodes["1c1"]))
						s.Add(lab.Spec{Key: "1c3", Flags: s.Nodes["1c2"].Args})
						s.Up("1c3")
					}
					time.Sleep(15 * time.Second)
					leader := s.Leader().Key
					s.Down(leader)
					time.Sleep(5 * time.Second)
					s.Net.HealAll()
					s.Up(leader)
				})
				narrow.run("1c2", drainW1+" -wait", 0, "5 of 5 agents")
			})
		})
	}
}

// withReplica runs test with three voters and the read replica 1s4.
func withReplica(t *testing.T, test func(*lab.Sites, operator)) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		s := lab.NewSites(t, "1s1 1s2 1s3", nil)
		s.Launch()
		s.Add(lab.Spec{Key: "1s4", Server: true, Join: []string{"1s1"}, Flags: []string{"-hcl=read_replica = true"}})
		s.Up("1s4")
		o := operator{s.Cluster, s.Token}
		o.placeApp("1s1")
		time.Sleep(15 * time.Second)
		test(s, o)
	})
}

func TestForceLeaveOfMemberThatOnlyTheCatalogKnows(t *testing.T) {
	withApp(t, "1s1 1c1", nil, func(s *lab.Sites, o operator) {
		s.Down("1c1")
		time.Sleep(30 * time.Second)
		s.Down("1s1")
		s.Up("1s1")
		time.Sleep(10 * time.Second)
		o.run("1s1", drainW1+" -wait -timeout=5s", 4, "has failed", `run "consul force-leave `+s.Nodes["1c1"].Name+`"`)
		o.forceLeave("1s1", "1c1", "")
		o.run("1s1", drainW1+" -wait", 0, "1 of 1 agents")
	})
}

func TestServerThatAutopilotRemovesStaysExpected(t *testing.T) {
	for name, end := range map[string]func(*lab.Sites, operator){
		"force-leave": func(s *lab.Sites, o operator) { o.forceLeave(follower(s, "1s1", "1s2"), "1s4", "") },
		"force-leave after gossip has forgotten it": func(s *lab.Sites, o operator) {
			s.Down("1s1", "1s2", "1s3")
			s.Up("1s1", "1s2", "1s3")
			time.Sleep(20 * time.Second)
			o.run("1s1", drainW1+" -wait -timeout=5s", 4, "autopilot has removed")
			o.forceLeave(follower(s, "1s1", "1s2"), "1s4", "")
		},
		"it returns, and then leaves": func(s *lab.Sites, _ operator) {
			s.Up("1s4")
			time.Sleep(30 * time.Second)
			s.Must(s.Leave(s.Nodes["1s4"]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplica(t, func(s *lab.Sites, o operator) {
				s.Down("1s4")
				time.Sleep(time.Minute)
				advice := `run "consul force-leave ` + s.Nodes["1s4"].Name + `"`
				o.run("1s1", drainW1+" -wait -timeout=5s -ignore=*", 4, "3 of 4 agents", advice, "only to client agents and branches")
				o.run("1s1", "lookups -since=5s app", 4, advice)
				end(s, o)
				time.Sleep(10 * time.Second)
				o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
				o.run("1s1", "lookups -since=5s app", 0)
			})
		})
	}
}

func TestRemovedServerIsExpectedUntilReconnectTimeout(t *testing.T) {
	withApp(t, "1s1", func(string) string { return `reconnect_timeout = "8h"` }, func(s *lab.Sites, o operator) {
		s.Add(lab.Spec{Key: "1s2", Server: true, Join: []string{"1s1"}, Flags: []string{"-hcl=read_replica = true"}})
		s.Up("1s2")
		time.Sleep(15 * time.Second)
		s.Down("1s2")
		time.Sleep(8*time.Hour - time.Minute)
		o.run("1s1", drainW1+" -wait -timeout=5s", 4, "autopilot has removed")
		time.Sleep(5 * time.Minute)
		o.run("1s1", drainW1+" -wait", 0, "1 of 1 agents")
		if records := s.Leader().Store.Members().Removed(); len(records) > 0 {
			s.T.Errorf("got the records %+v, want none", records)
		}
	})
}

func TestRevokedServerIsNotExpected(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		code := f.Invite("fra1", rpc.InviteRequest{Role: trust.Server})
		replica := f.Add(lab.Spec{Key: "fra2", Flags: []string{"-hcl=read_replica = true"}}) // autopilot keeps enrolled voters
		enrolled, err := f.Apply(replica.IP, replica.Key, code)
		f.Must(err)
		f.Install(replica, enrolled)
		o := operator{f.Cluster, f.Root}
		o.placeApp("fra1")
		time.Sleep(30 * time.Second)
		f.Down("fra2")
		time.Sleep(time.Minute)
		o.run("fra1", drainW1+" -wait -timeout=5s", 4, "1 of 2 agents", "autopilot has removed")
		o.send("fra1", `PUT /v1/enrolment/revoke {"Node":"fra2"}`)
		time.Sleep(30 * time.Second)
		o.run("fra1", drainW1+" -wait", 0, "1 of 1 agents")
	})
}

func TestServerThatWasReplacedLeavesNoGap(t *testing.T) {
	withApp(t, "1s1 1s2 1s3", nil, func(s *lab.Sites, o operator) {
		s.Must(s.Leave(s.Nodes["1s3"]))
		s.Add(lab.Spec{Key: "1s4", Server: true, Join: []string{"1s1"}})
		s.Up("1s4")
		time.Sleep(30 * time.Second)
		o.run("1s1", drainW1+" -wait", 0, "3 of 3 agents")
		o.run("1s4", "lookups -since=5s app", 0)
	})
}

func TestDatacenterWhoseServersHaveLeft(t *testing.T) {
	withApp(t, "1s1 2s1 2c1", nil, func(s *lab.Sites, o operator) {
		s.Down("2c1") // a server stays a member while another agent runs
		time.Sleep(30 * time.Second)
		s.Must(s.Leave(s.Nodes["2s1"]))
		time.Sleep(30 * time.Second)
		const gap, advice = "dc2 its servers have all left", `"consul federation forget dc2"`
		o.run("1s1", drainW1+" -wait -timeout=5s -ignore=dc2", 4, gap, advice)
		o.run("1s1", "lookups -since=5s app", 4, "unknown "+gap, advice)
		o.run("1s1", "lookups -since=5s -ignore=dc2 app", 0, "ignored "+gap)
		o.send("1s1", "PUT /v1/operator/federation/forget/dc2")
		time.Sleep(5 * time.Second)
		o.run("1s1", drainW1+" -wait", 0, "1 of 1 agents")
		o.run("1s1", "lookups -since=5s app", 0)
	})
}

func TestLookupsNameTheMachinesThatHaveLeft(t *testing.T) {
	withApp(t, "1s1 2s1 2c1", nil, func(s *lab.Sites, o operator) {
		time.Sleep(time.Minute)
		s.Must(s.Leave(s.Nodes["2c1"]))
		time.Sleep(30 * time.Second)
		name := s.Nodes["2c1"].Name
		o.run("1s1", "lookups -since=1m app", 4, "unknown "+name+" (dc2) has left")
		o.run("1s1", "lookups -since=1m -ignore="+name+" app", 0, "ignored "+name+" (dc2) has left")
		o.run("1s1", "lookups -since=10s app", 0)
	})
}

func TestIgnoredClientIsNotConfirmed(t *testing.T) {
	withApp(t, "1s1 1c1 1c2", nil, func(s *lab.Sites, o operator) {
		cutServerPort(s, "1c1")
		name := s.Nodes["1c1"].Name
		o.run("1s1", drainW1+" -wait -ignore=[", 1, "nothing was changed")
		o.run("1s1", drainW1+" -wait -timeout=5s -ignore=other-*", 2, "2 of 3 agents")
		o.run("1s1", drainW1+" -wait -timeout=0s -ignore=other-* -ignore="+name, 0, "2 of 3 agents", "ignored "+name+" (dc1)")
		o.run("1c2", "maint -enable -wait -format=json -ignore=*", 0, `"Confirmed": 2`, `"State": "ignored"`)
	})
}

func TestOrdinaryLifeLeavesNoGap(t *testing.T) {
	withApp(t, "1s1 1s2 1s3 1c1 1c2", nil, func(s *lab.Sites, o operator) {
		for _, key := range []string{"1s1", "1s2", "1s3"} {
			s.Must(s.Stop(s.Nodes[key]))
			during(func() { o.run("1c1", drainW1+" -wait", 0, "5 of 5 agents") }, func() { s.Up(key) })
			time.Sleep(15 * time.Second)
		}
		s.Must(s.Leave(s.Nodes["1c2"]))
		o.run("1c1", drainW1+" -wait", 0, "4 of 4 agents")
		s.Must(s.Leave(s.Nodes["1s3"]))
		o.run("1c1", drainW1+" -wait", 0, "3 of 3 agents")
	})
}

// TestCopyFromDiscardedHistoryDoesNotConfirm gives dc2 a copy whose position is beyond that of the drain, because the indexes repeat.
func TestCopyFromDiscardedHistoryDoesNotConfirm(t *testing.T) {
	withApp(t, "1s1 2s1", nil, func(s *lab.Sites, o operator) {
		s.Down("1s1")
		disk := s.Nodes["1s1"].Dir()
		s.Must(lab.CopyDisk(disk, disk+".earlier"))
		s.Up("1s1")
		s.Settle()
		for port := range 50 {
			o.place("1s1", 1, "app", fmt.Sprintf(`,"Port":%d`, port+1))
		}
		s.Eventually(time.Minute, "at first", s.Answers("2s1", "app.service.dc1", both))
		time.Sleep(5 * time.Second)
		s.Down("1s1")
		s.Must(os.RemoveAll(s.Nodes["1s1"].Dir()), os.Rename(disk+".earlier", disk))
		s.Up("1s1")
		time.Sleep(3 * time.Second)
		o.run("1s1", drainW1+" -wait -timeout=3s", 2, "2s1 (dc2) has not received the change")
	})
}
