package enrolment_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"consul.internal/gossip"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

// wanIsWhole holds if all running servers list each other as alive.
func wanIsWhole(f *lab.Fleet) lab.Look {
	return func() error {
		for _, at := range f.Running(true) {
			for _, other := range f.Running(true) {
				name := other.Pools.WAN().Local().Name
				if m, _ := at.Pools.WAN().Member(name); m.Status != gossip.StatusAlive {
					return fmt.Errorf("the status of %s at %s is %s", name, at.Key, m.Status)
				}
			}
		}
		return nil
	}
}

// wantWholeWAN waits until wanIsWhole, and checks that this lasts longer than any suspicion.
func wantWholeWAN(f *lab.Fleet, when string) {
	f.T.Helper()
	f.Retry(when, wanIsWhole(f))
	f.Consistently(70*time.Second, when, every(time.Second, wanIsWhole(f)))
}

// withGossipingBranches has the hub fra with two servers, the datacenter ams, and the branches kiosk and shop. shop has two servers.
func withGossipingBranches(t *testing.T, do func(*lab.Fleet)) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("fra2", trust.Server, "fra")
		f.Enrol("ams1", trust.NewDatacenter, "ams")
		f.Enrol("kiosk1", trust.NewBranch, "kiosk")
		f.Enrol("shop1", trust.NewBranch, "shop")
		code, n := f.Invite("shop1", rpc.InviteRequest{Role: trust.Server}), f.Add(lab.Spec{Key: "shop2"})
		e, err := f.Apply(n.IP, n.Key, code)
		harness.Must(f.T, err)
		f.Install(n, e)
		f.Retry("after the enrolment", wanIsWhole(f))
		do(f)
	})
}

func cutOffShop(f *lab.Fleet) {
	for _, other := range []string{"fra1", "fra2", "ams1", "kiosk1"} {
		f.Net.Cut(f.Nodes["shop1"].IP, f.Nodes[other].IP)
		f.Net.Cut(f.Nodes["shop2"].IP, f.Nodes[other].IP)
	}
}

// wanStatusIs holds if a member of the WAN pool has a status at each of the servers.
func wanStatusIs(f *lab.Fleet, name string, want gossip.Status, servers ...string) lab.Look {
	return func() error {
		for _, at := range servers {
			if m, _ := f.Nodes[at].Pools.WAN().Member(name); m.Status != want {
				return fmt.Errorf("the status of %s at %s is %s, want %s", name, at, m.Status, want)
			}
		}
		return nil
	}
}

func TestBranchGossip(t *testing.T) {
	withGossipingBranches(t, func(f *lab.Fleet) {
		for _, cut := range []time.Duration{6 * time.Second, 2 * time.Minute} { // The first cut leaves only suspicions.
			cutOffShop(f)
			time.Sleep(cut)
			f.Net.HealAll()
			time.Sleep(20 * time.Second) // until this deadline, a suspicion from the cut may still mark a member as failed
			f.Now("20 s after a cut", wanIsWhole(f))
			wantWholeWAN(f, fmt.Sprint("after a cut of ", cut))
		}
		for _, key := range []string{"shop1", "fra1", "kiosk1", "ams1"} {
			harness.Must(f.T, f.Stop(f.Nodes[key]), f.Start(f.Nodes[key]))
		}
		wantWholeWAN(f, "after restarts")

		old := f.Identity("fra1").Ledger.WAN.Keys[0]
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", "{}")
		f.Retry("a new WAN key", func() error {
			keys := f.Identity("ams1").Ledger.WAN.Keys
			if slices.Contains(f.Identity("shop1").Ledger.WAN.Keys, keys[0]) {
				f.T.Fatal("the branch has the key of the federation")
			}
			if slices.Contains(keys, old) {
				return errors.New("the old one is still installed")
			}
			return nil
		})
		wantWholeWAN(f, "with the new key")
		if _, ok := f.Nodes["ams1"].Pools.WAN().CachedCoordinate("shop2.shop"); !ok {
			f.T.Error("no answer of the branch to a probe has reached ams1")
		}
		harness.Must(f.T, f.Leave(f.Nodes["shop2"]))
		f.Retry("another branch hears the leave", wanStatusIs(f, "shop2.shop", gossip.StatusLeft, "kiosk1"))
	})
}

// TestBranchGossipAfterRemoval removes a datacenter while a branch is off. The branch returns just after another one, when the
// other servers do not repeat their list for a join.
func TestBranchGossipAfterRemoval(t *testing.T) {
	withGossipingBranches(t, func(f *lab.Fleet) {
		var failed []lab.Look
		for _, key := range []string{"kiosk1", "shop1", "shop2", "ams1"} {
			failed = append(failed, wanStatusIs(f, key+"."+f.Nodes[key].Datacenter(), gossip.StatusFailed, "fra1", "fra2"))
			harness.Must(f.T, f.Stop(f.Nodes[key]))
		}
		f.Eventually(2*time.Minute, "the hub misses the others", failed...)
		harness.Must(f.T, f.Nodes["fra1"].Pools.WAN().RemoveDatacenter("ams", false))
		time.Sleep(time.Minute) // the outage outlasts the broadcasts of the removal
		harness.Must(f.T, f.Start(f.Nodes["shop1"]))
		time.Sleep(5 * time.Second) // the gap between the two returns
		harness.Must(f.T, f.Start(f.Nodes["kiosk1"]))
		f.Retry("the branch forgets ams", func() error {
			if all := f.Nodes["kiosk1"].Pools.WAN().DatacenterNames(); slices.Contains(all, "ams") {
				return fmt.Errorf("it lists %v", all)
			}
			return nil
		})
	})
}

// The kinds of connections in package wan/paths.
const pathPackets, pathGossip, pathServer = 1, 2, 3

func pathAddress(f *lab.Fleet, key string) []byte {
	at := f.Nodes[key].Pools.WAN().Advertised()
	ip := at.Addr().As16()
	return binary.BigEndian.AppendUint16(ip[:], at.Port())
}

// openPath opens a connection of package wan/paths on the link between two servers.
func openPath(f *lab.Fleet, from, over, to string, kind byte) net.Conn {
	c, err := f.Nodes[from].Paths.Links().To(f.Nodes[over].Pools.WAN().Advertised()).Open(f.T.Context())
	harness.Must(f.T, err)
	_, err = c.Write(slices.Concat([]byte{wire.FirstPaths, kind, 0}, pathAddress(f, to), pathAddress(f, from), []byte("\x03fra")))
	harness.Must(f.T, err)
	return c
}

func TestBranchGossipIsForged(t *testing.T) {
	withGossipingBranches(t, func(f *lab.Fleet) {
		f.Eventually(10*time.Second, "all links are up", func() error {
			for key, want := range map[string]int{"fra1": 3, "fra2": 3, "shop1": 2} {
				if got := len(f.Nodes[key].Paths.Links().All()); got < want {
					return fmt.Errorf("%s has %d links, want %d", key, got, want)
				}
			}
			return nil
		})
		f.Settle()
		for _, c := range []struct {
			from, over, to string
			kind           byte
			want           bool
		}{
			{"shop1", "fra1", "ams1", pathGossip, true}, {"fra1", "shop1", "shop2", pathGossip, false},
			{"shop1", "fra1", "ams1", pathServer, false}, {"shop1", "fra1", "fra1", pathServer, false},
			{"shop1", "fra1", "kiosk1", pathServer, false}, {"fra1", "shop1", "shop1", pathServer, false},
		} {
			conn, answer := openPath(f, c.from, c.over, c.to, c.kind), []byte{1}
			if _, err := conn.Read(answer); (answer[0] == 0) != c.want {
				f.T.Errorf("%+v: got the answer %v, %v", c, answer, err)
			}
			_ = conn.Close()
		}

		type fields = map[string]any
		packets := openPath(f, "shop1", "fra1", "fra1", pathPackets)
		forge := func(kind string, message fields) {
			var body []byte
			harness.Must(f.T, codec.NewEncoderBytes(&body, &codec.MsgpackHandle{}).Encode(message))
			size := binary.BigEndian.AppendUint16([]byte{0}, uint16(len(kind)+len(body)))
			for _, to := range []string{"fra1", "fra2", "kiosk1"} {
				_, err := packets.Write(slices.Concat(pathAddress(f, to), size, []byte(kind), body))
				harness.Must(f.T, err)
			}
		}
		const ping, dead, leave, event = "\x00", "\x05", "\x08\x00", "\x08\x03"
		f.Net.Host("10.9.9.9")
		forge(ping, fields{"Node": "fra1.fra", "SourceAddr": []byte{10, 9, 9, 9}, "SourcePort": 53})
		for _, incarnation := range []uint32{math.MaxUint32, 1000} {
			forge(dead, fields{"Node": "ams1.ams", "From": "shop1.shop", "Incarnation": incarnation})
		}
		forge(leave, fields{"Node": "fra2.fra", "LTime": 1 << 30, "Prune": true})
		f.Consistently(time.Second, "after forged messages", wanIsWhole(f))
		if sent := f.Net.Counters(f.Nodes["fra1"].IP, "10.9.9.9"); sent != (memnet.Counters{}) {
			f.T.Errorf("the hub has sent %+v to a stranger", sent)
		}

		harness.Must(f.T, f.Stop(f.Nodes["ams1"]), f.Stop(f.Nodes["shop2"]))
		others := []string{"fra1", "fra2", "kiosk1"}
		amsFailed := wanStatusIs(f, "ams1.ams", gossip.StatusFailed, others...)
		f.Retry("the stopped servers fail", lab.All(amsFailed, wanStatusIs(f, "shop2.shop", gossip.StatusFailed, "fra2")))
		forge(event, fields{"Name": "consul:datacenters", "LTime": 400, "Payload": `{"ams": {"Gone": true, "At": 1}}`})
		forge(leave, fields{"Node": "ams1.ams", "LTime": 1 << 30})
		forge(leave, fields{"Node": "shop2.shop", "LTime": 1 << 30})
		harness.Must(f.T, f.Nodes["shop1"].Pools.WAN().ForceLeave("ams1.ams", false))
		_, err := f.Nodes["shop1"].Pools.WAN().Join(f.T.Context(), []string{f.Nodes["fra2"].Pools.WAN().Advertised().String()})
		harness.Must(f.T, err)
		f.Consistently(10*time.Second, "the branch cannot remove ams", amsFailed)
		f.Retry("the branch removes its own server", lab.All(amsFailed, wanStatusIs(f, "shop2.shop", gossip.StatusLeft, others...)))
	})
}
