//go:build linux

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

const (
	// saveTime is how long servers need to save their members and their commit index.
	saveTime = 6 * time.Second
	// watchTime is how long a state must last.
	watchTime = 10 * time.Second
)

// recoveryLab is a cluster that has stored the key "early".
type recoveryLab struct {
	*lab
	isEnrolled bool
}

// TestRecoveries runs cases of docs/internals/old-disks.md with the real commands, enrolled and configured by hand.
func TestRecoveries(t *testing.T) {
	need(t)
	harness.NotInCI(t, "takes ten minutes; test/scenario/histories has the cases in fake time")
	for _, mode := range []string{"enrolled", "by hand"} {
		for _, tt := range []struct {
			name    string
			servers int
			run     func(recoveryLab)
		}{
			{"2 corrected clock", 3, recoveryLab.correctedClock},
			{"4 new addresses", 3, recoveryLab.newAddresses},
			{"4 new addresses of five", 5, recoveryLab.newAddresses},
			{"5 two survivors", 5, recoveryLab.twoSurvivors},
			{"13 lost servers return", 3, recoveryLab.lostServersReturn},
			{"13 lost servers of five return", 5, recoveryLab.lostServersReturn},
			{"14 recovery in a partition", 3, recoveryLab.recoveryInPartition},
			{"15 abandoned recovery", 3, recoveryLab.abandonedRecovery},
			{"17 drill", 3, func(l recoveryLab) { l.drill(false, false) }},
			{"17 isolated drill", 3, func(l recoveryLab) { l.drill(true, false) }},
			{"20 drill without the original", 3, func(l recoveryLab) { l.drill(true, true) }},
			{"20 removed server", 4, recoveryLab.removedServer},
		} {
			t.Run(mode+"/"+tt.name, func(t *testing.T) {
				l := recoveryLab{isEnrolled: mode == "enrolled"}
				if l.isEnrolled {
					l.lab = enrolledOf(t, harness.Binary(t), append([]string{"s1", "s2", "s3", "s4", "s5"}[:tt.servers], "c1")...)
				} else {
					l.lab = started(t, shape{servers: tt.servers, clients: 1, expectAll: true})
				}
				l.store(l.clients[0], "early")
				pause(l.ctx, saveTime)
				tt.run(l)
			})
		}
	}
}

func (l recoveryLab) eventually(what string, look func(context.Context) error) time.Duration {
	l.t.Helper()
	took, err := await(l.ctx, longWait, look)
	if err != nil {
		l.t.Fatalf("%s: %v", what, err)
	}
	return took
}

func (l recoveryLab) store(a *agent, key string) time.Duration {
	l.t.Helper()
	return l.eventually("a write", func(ctx context.Context) error { return a.put(ctx, "/v1/kv/"+key, key) })
}

// keepsWriting demands that each write succeeds at its first attempt.
func (l recoveryLab) keepsWriting(a *agent) {
	l.t.Helper()
	for end := time.Now().Add(watchTime); time.Now().Before(end); pause(l.ctx, 200*time.Millisecond) {
		harness.Must(l.t, a.put(l.ctx, "/v1/kv/steady", "yes"))
	}
}

func startAll(agents ...*agent) {
	for _, a := range agents {
		a.start()
	}
}

func killAll(agents ...*agent) {
	for _, a := range agents {
		a.kill()
	}
}

// recover runs the command on stopped servers.
func (l recoveryLab) recover(survivors ...*agent) {
	var keep []string
	for _, a := range survivors {
		keep = append(keep, "-keep="+a.id())
	}
	for _, a := range survivors {
		a.command(harness.Binary(l.t), append([]string{"operator", "raft", "recover", "-yes", "-data-dir=" + a.dir}, keep...)...)
	}
}

// awaitStop waits until servers know no leader.
func (l recoveryLab) awaitStop(servers ...*agent) {
	l.t.Helper()
	for _, a := range servers {
		l.eventually(a.name+" stops", func(ctx context.Context) error {
			var leader string
			if err := a.get(ctx, "/v1/status/leader", &leader); err != nil || leader == "" {
				return err
			}
			return fmt.Errorf("it has the leader %s", leader)
		})
	}
}

// join lets two pools meet without waiting for gossip's next attempt to reconnect.
func (l recoveryLab) join(from, to *agent) {
	l.eventually("a join", func(ctx context.Context) error { return from.put(ctx, "/v1/agent/join/"+to.host.Addr().String(), nil) })
}

// end checks that the servers are one cluster with exactly the kept ones of the keys, and that only droppers have given way.
func (l recoveryLab) end(servers []*agent, kept, lost string, droppers ...*agent) {
	l.t.Helper()
	for _, a := range servers {
		l.eventually("one history at "+a.name, func(ctx context.Context) error {
			var keys []string
			if err := a.get(ctx, "/v1/kv/?keys&stale", &keys); err != nil {
				return err
			}
			for key := range strings.FieldsSeq(kept + " " + lost) {
				if slices.Contains(keys, key) != slices.Contains(strings.Fields(kept), key) {
					return fmt.Errorf("the keys are %q, want %q and not %q", keys, kept, lost)
				}
			}
			voters, _, err := a.voters(ctx, "")
			if err == nil && !slices.Contains(voters, a.id()) {
				err = errors.New("it has no vote")
			}
			return err
		})
	}
	l.store(l.clients[0], "last")
	for _, a := range l.servers {
		saved := harness.Good(filepath.Glob(filepath.Join(a.dir, "dropped-history-*")))(l.t)
		if (len(saved) > 0) != slices.Contains(droppers, a) {
			l.t.Errorf("%s has saved the histories %q", a.name, saved)
		}
	}
}

func (l recoveryLab) wantStill() {
	for _, a := range l.servers {
		if log := a.logs(); strings.Contains(log, "different history") || strings.Contains(log, "another history") {
			l.t.Errorf("%s has logged an alarm about another history", a.name)
		}
	}
}

func (l recoveryLab) correctedClock() {
	leader, followers := l.leader(), l.followers()
	if err := leader.process().ShiftClock(15 * time.Minute); errors.Is(err, rig.ErrNoClock) {
		l.t.Skip(err)
	} else {
		harness.Must(l.t, err)
	}
	l.store(leader, "fast")
	pause(l.ctx, 3*time.Second)
	followers[0].kill()
	harness.Must(l.t, leader.process().ShiftClock(0))
	file := filepath.Join(l.rig.Dir(), "saved.snap")
	leader.command(harness.Binary(l.t), "snapshot", "save", file)
	leader.command(harness.Binary(l.t), "snapshot", "restore", "-backup="+file+".backup", file)
	l.store(leader, "restored")
	leader.kill()
	followers[0].start()
	l.store(followers[1], "late")
	leader.start()
	l.end(l.servers, "early fast restored late", "")
	l.wantStill()
}

func (l recoveryLab) newAddresses() {
	killAll(l.servers...)
	type peer struct {
		ID      string `json:"id"`
		Address string `json:"address"`
	}
	var peers []peer
	for i, a := range l.servers {
		harness.Must(l.t, a.host.Readdress(fmt.Sprint("10.3.0.", i+1)))
		a.args = append(a.args, "-bind="+a.host.Addr().String(), "-retry-join=s1", "-retry-interval=1s")
		peers = append(peers, peer{a.id(), a.host.At(rpcPort)})
	}
	for _, a := range l.servers {
		harness.Must(l.t, os.WriteFile(filepath.Join(a.dir, "raft", "peers.json"), harness.Good(json.Marshal(peers))(l.t), 0o600))
	}
	startAll(l.servers...)
	figures(l.t, l.t.Name(), []time.Duration{l.store(l.servers[0], "late")}, "")
	l.join(l.clients[0], l.servers[0])
	l.end(l.servers, "early late", "")
	l.wantStill()
}

func (l recoveryLab) twoSurvivors() {
	deposed, others := l.leader(), l.followers()
	l.net.Isolate(deposed.host)
	if deposed.put(l.ctx, "/v1/kv/unacknowledged", "") == nil {
		l.t.Fatal("a write without a quorum has succeeded")
	}
	l.store(others[0], "acknowledged")
	pause(l.ctx, time.Second)
	killAll(l.servers...)
	l.net.HealAll()
	l.recover(others[0], deposed)
	deposed.start()
	pause(l.ctx, saveTime+time.Second)
	deposed.kill()
	startAll(deposed, others[0])
	l.end([]*agent{deposed, others[0]}, "early acknowledged", "unacknowledged")
	l.wantStill()
}

func (l recoveryLab) lostServersReturn() {
	killAll(l.agents()...) // the client agent would write its coordinates
	l.recover(l.servers[0])
	l.servers[0].start()
	l.store(l.servers[0], "recovered")
	startAll(l.agents()[1:]...)
	l.end(l.servers, "early recovered", "")
	l.wantStill()
}

func (l recoveryLab) recoveryInPartition() {
	alone := l.servers[0]
	l.net.Isolate(alone.host)
	alone.kill()
	l.recover(alone)
	alone.start()
	l.store(alone, "recovered")
	l.store(l.servers[1], "majority")
	l.net.HealAll()
	l.join(alone, l.servers[1])
	l.awaitStop(l.servers...)
	if l.clients[0].put(l.ctx, "/v1/kv/refused", "") == nil {
		l.t.Error("a write has succeeded while both sides must stop")
	}
	alone.command(harness.Binary(l.t), "operator", "raft", "give-way")
	l.end(l.servers, "early majority", "recovered refused", alone)
}

func (l recoveryLab) abandonedRecovery() {
	killAll(l.servers...)
	l.recover(l.servers[0])
	startAll(l.servers[1:]...)
	l.store(l.clients[0], "majority")
	l.servers[0].start()
	l.keepsWriting(l.clients[0])
	l.end(l.servers, "early majority", "")
	l.wantStill()
}

// drill recovers a copy of the last server on a spare machine.
func (l recoveryLab) drill(isolated, originalOff bool) {
	servers := l.servers
	original, spare := servers[len(servers)-1], l.add("spare", true, 0)
	original.kill()
	from, home := original.dir, spare.dir
	spare.args = append(slices.Clone(original.args), "-node="+original.name, "-bind="+spare.host.Addr().String())
	if l.isEnrolled {
		from, spare.dir = filepath.Dir(from), filepath.Join(home, "data")
		spare.use(harness.Binary(l.t))
	}
	spare.command("sh", "-c", `cp -a "$0/." "$1" && find "$1" -name '*.hcl' -exec sed -i "s|$0|$1|" {} +`, from, home)
	if !originalOff {
		original.start()
	}
	l.store(l.clients[0], "live")
	l.recover(spare)
	if isolated {
		l.net.Isolate(spare.host)
	}
	spare.start()
	if isolated {
		l.store(spare, "drill")
		l.net.HealAll()
	}
	l.join(spare, servers[0])
	l.awaitStop(spare)
	l.keepsWriting(l.clients[0])
	l.awaitStop(spare)
	spare.kill()
	if originalOff {
		original.start()
	}
	l.end(servers, "early live", "drill")
}

func (l recoveryLab) removedServer() {
	removed := l.servers[3]
	removed.kill()
	l.eventually("the removal", func(ctx context.Context) error {
		_ = l.servers[0].put(ctx, "/v1/agent/force-leave/"+removed.name, nil) // the voters show the result
		voters, _, err := l.servers[0].voters(ctx, "")
		if err == nil && len(voters) != 3 {
			err = fmt.Errorf("the voters are %v", voters)
		}
		return err
	})
	l.store(l.clients[0], "majority")
	l.recover(removed)
	l.net.Isolate(removed.host)
	removed.start()
	l.store(removed, "recovered")
	l.net.HealAll()
	l.join(removed, l.servers[0])
	l.awaitStop(removed)
	l.keepsWriting(l.clients[0])
	l.end(l.servers[:3], "early majority", "recovered")
}
