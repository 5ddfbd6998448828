package daemon_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// withThreeVoters begins with the servers fra1, which leads, fra2 and fra3.
func withThreeVoters(t *testing.T, do func(*fleet)) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("fra3", trust.Server, "fra")
		f.wantPeers("fra1", "fra1 voter", "fra2 voter", "fra3 voter")
		do(f)
	})
}

func (f *fleet) wantPeers(at string, want ...string) {
	f.t.Helper()
	f.eventually("the raft servers", func() error {
		if got := f.peersWith(f.nodes[at], f.root); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// TestEnrolledSiteIsShutDown stops the servers one by one, and starts a majority without the last (G11).
func TestEnrolledSiteIsShutDown(t *testing.T) {
	withThreeVoters(t, func(f *fleet) {
		for _, key := range []string{"fra3", "fra2", "fra1"} {
			mustSucceed(f.t, f.stop(f.nodes[key]))
			time.Sleep(15 * time.Second)
		}
		mustSucceed(f.t, f.start(f.nodes["fra2"]), f.start(f.nodes["fra3"]))
		f.must("fra3", "PUT /v1/kv/a", "")

		f.must("fra3", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		f.wantPeers("fra3", "fra2 voter", "fra3 voter")
	})
}

// TestRevokeServerThatPoolLacks revokes a server that the others have not seen since their start.
func TestRevokeServerThatPoolLacks(t *testing.T) {
	withThreeVoters(t, func(f *fleet) {
		mustSucceed(f.t, f.stop(f.nodes["fra3"]), f.stop(f.nodes["fra2"]), f.stop(f.nodes["fra1"]))
		mustSucceed(f.t, f.start(f.nodes["fra1"]), f.start(f.nodes["fra2"]))
		f.must("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		f.wantPeers("fra1", "fra1 voter", "fra2 voter")
	})
}

// TestNoCommandEndsQuorum takes a running server away while fra3 is down.
func TestNoCommandEndsQuorum(t *testing.T) {
	once := func(f *fleet, at, line, body string) {
		_, err := f.request(at, f.root, line, body)
		mustSucceed(f.t, err)
	}
	revoke := func(f *fleet, stays, goes string) {
		once(f, stays, "PUT /v1/enrolment/revoke", fmt.Sprintf(`{"Node": %q}`, goes))
		if id := f.identity(goes); !f.identity(stays).Ledger.IsRevoked(&id.Self) {
			f.t.Errorf("%s is not revoked", goes)
		}
	}
	leave := func(f *fleet, _, goes string) { mustSucceed(f.t, f.leave(f.nodes[goes])) }
	removePeer := func(f *fleet, stays, goes string) {
		once(f, stays, "DELETE /v1/operator/raft/peer?address="+f.nodes[goes].ip+":8300", "")
	}
	forceLeave := func(f *fleet, stays, goes string) {
		f.net.CutPort(f.nodes[stays].ip, f.nodes[goes].ip, 8301) // so that it cannot refute the command
		time.Sleep(30 * time.Second)
		once(f, stays, "PUT /v1/agent/force-leave/"+goes+"?prune", "")
		time.Sleep(10 * time.Second) // the leader probes the server first
	}
	for _, c := range []struct {
		name, stays, goes string
		command           func(f *fleet, stays, goes string)
	}{
		{"revoke", "fra1", "fra2", revoke},
		{"revoke the leader", "fra2", "fra1", revoke},
		{"leave", "fra1", "fra2", leave},
		{"the leader leaves", "fra2", "fra1", leave},
		{"remove-peer", "fra1", "fra2", removePeer},
		{"force-leave", "fra1", "fra2", forceLeave},
	} {
		t.Run(c.name, func(t *testing.T) {
			withThreeVoters(t, func(f *fleet) {
				mustSucceed(f.t, f.stop(f.nodes["fra3"]))
				c.command(f, c.stays, c.goes)
				time.Sleep(3 * time.Second)
				once(f, c.stays, "PUT /v1/kv/a", "")
				f.net.HealAll()
				mustSucceed(f.t, f.start(f.nodes["fra3"]))
				f.eventually("the vote of fra3", func() error {
					if got := f.peersWith(f.nodes["fra3"], f.root); !slices.Contains(got, "fra3 voter") {
						return fmt.Errorf("the raft servers are %q", got)
					}
					return nil
				})
			})
		})
	}
}

func TestStatusOfMostServersWithoutData(t *testing.T) {
	withThreeVoters(t, func(f *fleet) {
		emptied := []*labNode{f.nodes["fra1"], f.nodes["fra2"]}
		for _, n := range emptied {
			mustSucceed(f.t, f.stop(n), os.RemoveAll(n.dir))
		}
		for _, n := range emptied {
			n.id = "9" + n.id[1:] // the node ID was in data_dir too
			mustSucceed(f.t, f.start(n))
		}
		for _, at := range []string{"fra1", "fra3"} {
			f.eventually("the servers without data at "+at, func() error {
				status, _ := f.request(at, f.root, "GET /v1/agent/status", "")
				if !strings.Contains(status, "without a vote: fra1 and fra2") || !strings.Contains(status, `raft recover\" on fra3.`) ||
					strings.Contains(status, "start the missing") || strings.Contains(status, "start them") {
					return fmt.Errorf("the status is %s", status)
				}
				return nil
			})
		}
	})
}

// TestEmptyServersWaitForLostOne follows the remedy that the status gives.
func TestEmptyServersWaitForLostOne(t *testing.T) {
	for lost, remaining := range map[string][]string{"fra3": {"fra1", "fra2"}, "fra1, fra3": {"fra2"}} {
		withThreeVoters(t, func(f *fleet) {
			f.enrol("c", trust.Client, "fra")
			for _, n := range f.running(true) {
				mustSucceed(f.t, f.stop(n), os.RemoveAll(n.dir))
			}
			for _, key := range remaining {
				mustSucceed(f.t, f.start(f.nodes[key]))
			}
			setting := fmt.Sprint("bootstrap_expect = ", len(remaining))
			for _, at := range []string{remaining[0], "c"} {
				f.eventually("the missing servers at "+at, func() error {
					status, _ := f.request(at, "", "GET /v1/agent/status", "")
					own, _ := f.request(at, "", "GET /v1/agent/enrolment", "")
					if !strings.Contains(status, "wait for "+lost+" to") || !strings.Contains(status, setting) || !strings.Contains(own, "Missing") {
						return fmt.Errorf("the status is %s, and the enrolment %s", status, own)
					}
					return nil
				})
			}
			for _, key := range remaining {
				n := f.nodes[key]
				n.args = append(n.args, "-config-file="+n.dir+"-expect.hcl")
				mustSucceed(f.t, f.stop(n), os.WriteFile(n.dir+"-expect.hcl", []byte(setting), 0o600), f.start(n))
			}
			f.eventually("a leader", func() error {
				if status, _ := f.request(remaining[0], "", "GET /v1/agent/status", ""); !strings.Contains(status, `"Leader":true`) ||
					strings.Contains(status, "wait for") {
					return fmt.Errorf("the status is %s", status)
				}
				return nil
			})
		})
	}
}
