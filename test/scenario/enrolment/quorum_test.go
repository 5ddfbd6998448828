package enrolment_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// withThreeVoters begins with the servers fra1, which leads, fra2 and fra3.
func withThreeVoters(t *testing.T, do func(*lab.Fleet)) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("fra3", trust.Server, "fra")
		wantPeers(f, "fra1", "fra1 voter", "fra2 voter", "fra3 voter")
		do(f)
	})
}

func wantPeers(f *lab.Fleet, at string, want ...string) {
	f.T.Helper()
	f.Retry("the raft servers", func() error {
		if got := f.PeersWith(f.Nodes[at], f.Root); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// TestEnrolledSiteIsShutDown stops the servers one by one, and starts a majority without the last (G11).
func TestEnrolledSiteIsShutDown(t *testing.T) {
	withThreeVoters(t, func(f *lab.Fleet) {
		for _, key := range []string{"fra3", "fra2", "fra1"} {
			harness.Must(f.T, f.Stop(f.Nodes[key]))
			time.Sleep(15 * time.Second) // the pace of the shutdown, at which a leader could remove each server
		}
		harness.Must(f.T, f.Start(f.Nodes["fra2"]), f.Start(f.Nodes["fra3"]))
		f.Insist("fra3", "PUT /v1/kv/a", "")

		f.Insist("fra3", "PUT /v1/enrolment/revoke", `{"Node": "fra1"}`)
		wantPeers(f, "fra3", "fra2 voter", "fra3 voter")
	})
}

// TestRevokeServerThatPoolLacks revokes a server that the others have not seen since their start.
func TestRevokeServerThatPoolLacks(t *testing.T) {
	withThreeVoters(t, func(f *lab.Fleet) {
		harness.Must(f.T, f.Stop(f.Nodes["fra3"]), f.Stop(f.Nodes["fra2"]), f.Stop(f.Nodes["fra1"]))
		harness.Must(f.T, f.Start(f.Nodes["fra1"]), f.Start(f.Nodes["fra2"]))
		f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "fra3"}`)
		wantPeers(f, "fra1", "fra1 voter", "fra2 voter")
	})
}

// TestNoCommandEndsQuorum takes a running server away while fra3 is down.
func TestNoCommandEndsQuorum(t *testing.T) {
	once := func(f *lab.Fleet, at, line, body string) {
		_, err := f.Request(at, f.Root, line, body)
		harness.Must(f.T, err)
	}
	revoke := func(f *lab.Fleet, stays, goes string) {
		once(f, stays, "PUT /v1/enrolment/revoke", fmt.Sprintf(`{"Node": %q}`, goes))
		if id := f.Identity(goes); !f.Identity(stays).Ledger.IsRevoked(&id.Self) {
			f.T.Errorf("%s is not revoked", goes)
		}
	}
	leave := func(f *lab.Fleet, _, goes string) { harness.Must(f.T, f.Leave(f.Nodes[goes])) }
	removePeer := func(f *lab.Fleet, stays, goes string) {
		once(f, stays, "DELETE /v1/operator/raft/peer?address="+f.Nodes[goes].IP+":8300", "")
	}
	forceLeave := func(f *lab.Fleet, stays, goes string) {
		f.Net.CutPort(f.Nodes[stays].IP, f.Nodes[goes].IP, 8301) // so that it cannot refute the command
		time.Sleep(30 * time.Second)                             // the cut outlasts each suspicion
		once(f, stays, "PUT /v1/agent/force-leave/"+goes+"?prune", "")
		time.Sleep(10 * time.Second) // the leader probes the server first
	}
	for _, c := range []struct {
		name, stays, goes string
		command           func(f *lab.Fleet, stays, goes string)
	}{
		{"revoke", "fra1", "fra2", revoke},
		{"revoke the leader", "fra2", "fra1", revoke},
		{"leave", "fra1", "fra2", leave},
		{"the leader leaves", "fra2", "fra1", leave},
		{"remove-peer", "fra1", "fra2", removePeer},
		{"force-leave", "fra1", "fra2", forceLeave},
	} {
		t.Run(c.name, func(t *testing.T) {
			withThreeVoters(t, func(f *lab.Fleet) {
				harness.Must(f.T, f.Stop(f.Nodes["fra3"]))
				c.command(f, c.stays, c.goes)
				time.Sleep(3 * time.Second) // a leader that has lost its quorum steps down in this time
				once(f, c.stays, "PUT /v1/kv/a", "")
				f.Net.HealAll()
				harness.Must(f.T, f.Start(f.Nodes["fra3"]))
				f.Retry("the vote of fra3", func() error {
					if got := f.PeersWith(f.Nodes["fra3"], f.Root); !slices.Contains(got, "fra3 voter") {
						return fmt.Errorf("the raft servers are %q", got)
					}
					return nil
				})
			})
		})
	}
}

func TestStatusOfMostServersWithoutData(t *testing.T) {
	withThreeVoters(t, func(f *lab.Fleet) {
		emptied := []*lab.Node{f.Nodes["fra1"], f.Nodes["fra2"]}
		for _, n := range emptied {
			harness.Must(f.T, f.Stop(n), os.RemoveAll(n.Dir()))
		}
		for _, n := range emptied {
			n.ID = "9" + n.ID[1:] // the node ID was in data_dir too
			harness.Must(f.T, f.Start(n))
		}
		for _, at := range []string{"fra1", "fra3"} {
			f.Retry("the servers without data at "+at, func() error {
				status, _ := f.Request(at, f.Root, "GET /v1/agent/status", "")
				if !strings.Contains(status, "without a vote: fra1 and fra2") || !strings.Contains(status, `raft recover\" on fra3"`) ||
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
		withThreeVoters(t, func(f *lab.Fleet) {
			f.Enrol("c", trust.Client, "fra")
			for _, n := range f.Running(true) {
				harness.Must(f.T, f.Stop(n), os.RemoveAll(n.Dir()))
			}
			for _, key := range remaining {
				harness.Must(f.T, f.Start(f.Nodes[key]))
			}
			setting := fmt.Sprint("bootstrap_expect = ", len(remaining))
			for _, at := range []string{remaining[0], "c"} {
				f.Retry("the missing servers at "+at, func() error {
					status, _ := f.Request(at, "", "GET /v1/agent/status", "")
					own, _ := f.Request(at, "", "GET /v1/agent/enrolment", "")
					if !strings.Contains(status, "wait for "+lost+" to") || !strings.Contains(status, setting) || !strings.Contains(own, "Missing") {
						return fmt.Errorf("the status is %s, and the enrolment %s", status, own)
					}
					return nil
				})
			}
			for _, key := range remaining {
				n := f.Nodes[key]
				n.Args = append(n.Args, "-config-file="+n.Dir()+"-expect.hcl")
				harness.Must(f.T, f.Stop(n), os.WriteFile(n.Dir()+"-expect.hcl", []byte(setting), 0o600), f.Start(n))
			}
			f.Retry("a leader", func() error {
				if status, _ := f.Request(remaining[0], "", "GET /v1/agent/status", ""); !strings.Contains(status, `"Leader":true`) ||
					strings.Contains(status, "wait for") {
					return fmt.Errorf("the status is %s", status)
				}
				return nil
			})
		})
	}
}
