package gossip

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// TestSizesReplacedMachines replaces 3,400 of 10,000 machines a day for 72 hours, at the filter of one agent.
func TestSizesReplacedMachines(t *testing.T) {
	const machines, replaced, server = 10_000, 3 * 3400, 1
	cfg := DefaultLAN()
	cfg.Name, cfg.NodeID = "me", id(0)
	f := newMemberFilter(cfg, checkDC, zap.NewNop())
	f.receivesReports = isLeader
	f.addressed.Store(true)
	name := func(i int) string { return fmt.Sprintf("ip-10-%06d.%s", i, strings.Repeat("x", 50)) }
	node := func(i int) *memberlist.Node {
		tags := Identity{ID: id(i), Datacenter: "dc1", Build: "1.21.0+0.9.0:0123456789ab", Key: AsksForKey}.Tags()
		maps.Copy(tags, map[string]string{TagHome: id(0), tagStart: formatStart(1 << 62), "pings": "1"})
		if i == server {
			tags["role"] = "leader"
		}
		return &memberlist.Node{Name: name(i), Addr: []byte{10, 0, byte(i >> 8), byte(i)}, Port: 8301, Meta: pack(tagMagic, tags)}
	}
	for i := 1; i <= machines+replaced; i++ {
		if i > machines {
			f.setStatus(Member{Name: name(i - machines), Status: StatusFailed})
		}
		if err := f.NotifyAlive(node(i)); err != nil {
			t.Fatalf("machine %d is refused: %v", i, err)
		}
	}
	const over = machines + replaced - maxMembers
	for i, want := range map[int]bool{server: true, 2: false, over + 1: false, over + 2: true} {
		if f.known(name(i)) != want || f.evicted.has(name(i)) == want {
			t.Errorf("machine %d: known = %t, evicted = %t; want known = %t", i, f.known(name(i)), f.evicted.has(name(i)), want)
		}
	}

	// A join transfers the live members, and the names of all members. At worst, the others have left.
	state, size := serfState{StatusLTimes: map[string]uint64{}}, 0
	for name, r := range f.byName {
		state.StatusLTimes[name] = 1 << 20
		if r.status == StatusAlive {
			const fields = 80 // the other fields of memberlist's record, with their names
			size += fields + len(name) + len(r.meta)
		} else {
			state.LeftMembers = append(state.LeftMembers, name)
		}
	}
	if size += len(pack(msgPushPull, state)); len(f.byName) != maxMembers || size > maxStream {
		t.Errorf("%d members take %d bytes; want %d members in at most %d bytes", len(f.byName), size, maxMembers, maxStream)
	}
}

// TestSizesReplacedMembersOfRealPool replaces a member every three hours for 72 hours, in a pool with a low limit.
func TestSizesReplacedMembersOfRealPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, members = 4, 24
		l := newLab(t)
		defer l.net.Close()
		config := func(i int) Config {
			c := l.config(i)
			c.MaxMembers, c.Timers.ReconnectInterval = limit, time.Hour
			c.Timers.ProbeInterval, c.Timers.GossipInterval = 10*time.Second, 10*time.Second
			return c
		}
		first := l.open(config(0))
		for i := 1; i <= members; i++ {
			p := l.open(config(i))
			_, err := p.Join(t.Context(), []string{first.Advertised().String()}, true)
			if time.Sleep(time.Minute); err != nil || status(first, p.cfg.Name) != StatusAlive || first.Size() != min(i, limit)+1 {
				t.Fatalf("member %d: Join returned %v, and the pool has %v", i, err, first.Members())
			}
			if oldest := fmt.Sprint("n", i-limit+1); i >= limit && status(first, oldest) == StatusNone {
				t.Fatalf("member %d has displaced %s, which is not the oldest", i, oldest)
			}
			if i%2 == 0 {
				_ = p.Leave(t.Context())
			}
			l.close(p)
			time.Sleep(3 * time.Hour)
		}
		l.close(first)
	})
}

func TestLiveMembersAreNotEvicted(t *testing.T) {
	cfg := DefaultLAN()
	cfg.Name, cfg.NodeID, cfg.MaxMembers = "me", id(0), 1
	f := newMemberFilter(cfg, checkDC, zap.NewNop())
	f.addressed.Store(true)
	join := func(i int) error {
		meta := pack(tagMagic, map[string]string{"dc": "dc1", tagID: id(i)})
		return f.NotifyAlive(&memberlist.Node{Name: fmt.Sprint("n", i), Addr: []byte{10, 0, 0, byte(i)}, Port: 8301, Meta: meta})
	}
	if err := join(1); err != nil {
		t.Fatal(err)
	}
	f.setStatus(Member{Name: "n1", Status: StatusFailed})
	f.setStatus(Member{Name: "n1", Status: StatusAlive})
	if err := join(2); err == nil || !strings.Contains(err.Error(), "limit") || !f.known("n1") {
		t.Errorf("a join of a full pool returned %v, want the limit", err)
	}
}
