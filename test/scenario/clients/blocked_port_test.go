package clients_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

const (
	// noticeTime is how long a leader needs to find a blocked agent and ask it, and askTime how long it needs to ask again.
	noticeTime, askTime = 35 * time.Second, 7 * time.Second

	failWeb, passWeb = "PUT /v1/agent/check/fail/alive", "PUT /v1/agent/check/pass/alive"
	webWithCheck     = `PUT /v1/agent/service/register {"Name": "web", "Check": {"CheckID": "alive", "TTL": "24h", "Status": "passing"}}`
	webWithoutCheck  = `PUT /v1/agent/service/register {"Name": "web"}`
)

// block drops the packets from client agents to the server port.
func (s *site) block(clients ...string) {
	for _, key := range clients {
		for _, server := range s.servers {
			s.Net.Reset(s.Nodes[key].IP, s.Nodes[server].IP) // this network has no limit on unacknowledged data
			s.Net.CutPort(s.Nodes[key].IP, s.Nodes[server].IP, 8300)
		}
	}
}

func (s *site) unblock(clients ...string) {
	for _, key := range clients {
		for _, server := range s.servers {
			s.Net.HealPort(s.Nodes[key].IP, s.Nodes[server].IP, 8300)
		}
	}
}

// critical returns a Look at the sorted IDs of a node's critical checks in the catalog.
func (s *site) critical(node string, want ...string) lab.Look {
	return func() error {
		_, checks := s.Running(true)[0].Store.State().NodeChecks(nil, node)
		var got []string
		for _, c := range checks {
			if c.Status == catalog.Critical {
				got = append(got, c.CheckID)
			}
		}
		slices.Sort(got)
		return lab.Unless(slices.Equal(got, want), "the critical checks of %s are %q, want %q", node, got, want)
	}
}

// disconnected returns a Look at how many agents the leader reports.
func (s *site) disconnected(want int) lab.Look {
	return func() error {
		in := &rpc.DisconnectedRequest{Target: rpc.Target{Token: s.Token}}
		out, err := rpc.Call(s.T.Context(), s.Running(true)[0].Caller, rpc.OperatorDisconnected, in)
		if err != nil {
			return err
		}
		return lab.Unless(len(out.Agents) == want, "the leader reports %v, want %d agents", out.Agents, want)
	}
}

// replaceLeader restarts the leader, and waits for the next one.
func (s *site) replaceLeader() {
	s.restart(s.Leader().Key)
	s.Eventually(lab.Recovery, "an election", func() error { return lab.Unless(s.Leader() != nil, "no server leads") })
}

func TestFailedInstanceLeavesBehindBlockedPort(t *testing.T) {
	withSites(t, everySecurity(), 1, 2, func(s *site) {
		s.send("c1", webWithCheck)
		var session struct{ ID string }
		s.Must(json.Unmarshal([]byte(s.send("c1", `PUT /v1/session/create {"ServiceChecks": [{"ID": "alive"}]}`)), &session))
		hasSession := func(want bool) lab.Look {
			return func() error {
				got := strings.Contains(s.send("fra1", "GET /v1/session/info/"+session.ID), session.ID)
				return lab.Unless(got == want, "the session exists: %t, want %t", got, want)
			}
		}
		s.block("c1")
		s.send("c1", failWeb)
		s.Eventually(noticeTime, "after the failure", s.serves("fra1 c2", "c2"), s.critical("c1", "_disconnected:web"))
		s.Consistently(30*time.Second, "while it fails", s.serves("fra1 c2", "c2"), hasSession(true))
		s.send("c1", passWeb)
		s.Eventually(askTime, "after the recovery", s.serves("fra1 c2", "c1", "c2"), s.critical("c1"))
		s.send("c1", failWeb)
		s.Eventually(askTime, "after the second failure", s.serves("fra1 c2", "c2"))

		s.unblock("c1")
		s.Eventually(lab.Recovery, "with an open port", func() error {
			s.Now("while the agent reconnects", s.serves("fra1", "c2"))
			return s.critical("c1", "alive")()
		})
		s.Now("after the agent's own report", hasSession(false))
		s.send("c1", passWeb)
		s.Eventually(lab.Freshness, "after the last recovery", s.serves("fra1 c1 c2", "c1", "c2"))
	})
}

// The catalog has the former endpoint, at which nothing listens any more.
func TestMovedInstanceStaysOutBehindBlockedPort(t *testing.T) {
	withSites(t, everySecurity(), 1, 2, func(s *site) {
		s.send("c1", webWithoutCheck)
		s.block("c1")
		s.Eventually(noticeTime, "behind the firewall", s.disconnected(1))
		s.send("c1", `PUT /v1/agent/service/register {"Name": "web", "Port": 8081}`)
		s.Eventually(askTime, "web has another port", s.serves("fra1 c2", "c2"))
		s.Consistently(askTime, "web is healthy there", s.serves("fra1 c2", "c2"))
		s.unblock("c1")
		s.Eventually(time.Minute, "the firewall is open", s.serves("fra1 c2", "c1", "c2"), s.critical("c1"))
	})
}

func TestEachWayOutWorksBehindBlockedPort(t *testing.T) {
	withSites(t, everySecurity(), 1, 2, func(s *site) {
		s.send("c1", webWithoutCheck)
		s.send("c1", `PUT /v1/agent/check/register {"Name": "disk", "TTL": "24h", "Status": "passing"}`)
		s.block("c1")
		s.Eventually(noticeTime, "behind the firewall", s.disconnected(1))
		for _, way := range []struct{ out, back, mark, output string }{
			{"service/maintenance/web?enable=true", "service/maintenance/web?enable=false", "_disconnected:web", "maintenance has begun"},
			{"maintenance?enable=true", "maintenance?enable=false", "_disconnected", "maintenance has begun"},
			{"check/fail/disk", "check/warn/disk", "_disconnected", "a check has failed"},
			{"service/deregister/web", `service/register {"Name": "web"}`, "_disconnected:web", "the service is deregistered"},
		} {
			s.send("c1", "PUT /v1/agent/"+way.out)
			s.Eventually(askTime, way.out, s.serves("fra1 c2", "c2"), s.critical("c1", way.mark))
			if got := s.send("fra1", "GET /v1/health/node/c1"); !strings.Contains(got, way.output) {
				s.T.Errorf("after %s, the checks are %s, want the output %q", way.out, got, way.output)
			}
			s.send("c1", "PUT /v1/agent/"+way.back)
			s.Eventually(askTime, way.back, s.serves("fra1 c2", "c1", "c2"), s.critical("c1"))
		}
	})
}

func TestMarksOutlastRestartsAndElections(t *testing.T) {
	withSites(t, everySecurity(), 3, 2, func(s *site) {
		s.send("c1", webWithCheck)
		s.block("c1")
		s.send("c1", failWeb)
		marked := s.critical("c1", "_disconnected:web")
		s.Eventually(noticeTime, "after the failure", marked)
		s.replaceLeader()
		s.send("c1", passWeb)
		s.Eventually(askTime, "after a recovery under the next leader", s.critical("c1"))
		s.send("c1", failWeb)
		s.Eventually(noticeTime, "after a failure under the next leader", marked)
		s.restart("c1")
		s.Consistently(2*askTime, "after a restart of the agent", marked)
		s.unblock("c1")
		s.Eventually(lab.Recovery, "with an open port", s.critical("c1", "alive"))
	})
}

// TestBlockedPortRemovesNoHealthyInstance blocks all client agents, and then lets ordinary things happen.
func TestBlockedPortRemovesNoHealthyInstance(t *testing.T) {
	withSites(t, everySecurity(), 3, 4, func(s *site) {
		clients := numbered("c", 4)
		s.send("c1", webWithCheck)
		s.send("c2", webWithCheck)
		s.block(clients...)
		unmarked := func() error {
			_, checks := s.Running(true)[0].Store.State().ChecksInState(nil, catalog.Critical)
			i := slices.IndexFunc(checks, func(c *catalog.Check) bool { return strings.HasPrefix(c.CheckID, "_disconnected") })
			if i >= 0 {
				s.T.Fatalf("%s has the check %s: %s", checks[i].Node, checks[i].CheckID, checks[i].Output)
			}
			return nil
		}
		stays := func(when string, disconnected int) {
			s.T.Helper()
			s.Eventually(2*noticeTime, when, unmarked, s.disconnected(disconnected), s.serves("fra1", clients...))
			s.Consistently(2*askTime, when, unmarked, s.serves("fra1", clients...))
		}
		stays("behind the firewall", len(clients))
		s.restart("c1", "c3")
		stays("after restarts of the agents", len(clients))
		s.replaceLeader()
		stays("after an election", len(clients))
		s.unblock(clients...)
		stays("after all have reconnected", 0)
	})
}

// TestDeniedHeartbeatsAreNoFailure restarts a blocked agent, which can then check no token and denies its service's heartbeats.
func TestDeniedHeartbeatsAreNoFailure(t *testing.T) {
	withSites(t, []security{secured, enrolled}, 1, 2, func(s *site) {
		s.send("c1", strings.Replace(webWithCheck, "24h", "10s", 1))
		s.send("c1", `PUT /v1/agent/service/register {"Name": "front", "Check": {"AliasService": "web"}}`)
		s.Eventually(lab.Freshness, "the alias passes", s.critical("c1"))
		s.block("c1")
		s.restart("c1")
		for range 20 {
			if status, body := s.Nodes["c1"].Send(s.Token, passWeb); status != http.StatusForbidden {
				s.T.Fatalf("a heartbeat = %d %s, want 403", status, body)
			}
			s.Consistently(3*time.Second, "while the service sends heartbeats", s.critical("c1"))
		}
		s.Eventually(10*time.Second+askTime, "after its last heartbeat", s.critical("c1", "_disconnected:front", "_disconnected:web"))
	})
}

func TestManyServicesBehindBlockedPort(t *testing.T) {
	withSites(t, []security{secured}, 1, 1, func(s *site) {
		id := func(i int) string { return fmt.Sprintf("Api-%03d-%s", i, strings.Repeat("x", 100)) }
		const services = 300
		for i := range services {
			s.send("c1", fmt.Sprintf(`PUT /v1/agent/service/register {"Name": "api", "ID": %q}`, id(i)))
		}
		s.block("c1")
		var marks []string
		for i := 1; i < services; i += 2 {
			s.send("c1", "PUT /v1/agent/service/deregister/"+id(i))
			marks = append(marks, "_disconnected:"+id(i))
		}
		s.Eventually(noticeTime, "behind the firewall", s.critical("c1", marks...))
		s.unblock("c1")
		s.Eventually(lab.Recovery, "with an open port", s.critical("c1"), func() error {
			_, _, all := s.Nodes["fra1"].Store.State().NodeServices(nil, "c1")
			return lab.Unless(len(all) == services/2+1, "the catalog has %d services, want %d", len(all), services/2+1)
		})
	})
}

func TestRevokedMachineGetsNoMarks(t *testing.T) {
	withSites(t, []security{enrolled}, 1, 2, func(s *site) {
		s.send("c1", webWithCheck)
		s.block("c1")
		s.send("c1", failWeb)
		s.Eventually(noticeTime, "after the failure", s.serves("fra1", "c2"))
		s.send("fra1", `PUT /v1/enrolment/revoke {"Node": "c1"}`)
		s.send("c1", passWeb)
		s.Consistently(time.Minute, "after the revocation", s.serves("fra1", "c2"))
	})
}
