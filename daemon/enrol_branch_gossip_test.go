package daemon_test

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
	"consul.internal/test/memnet"
)

// wanIsWhole returns an error unless all running servers list each other as alive.
func (f *fleet) wanIsWhole() error {
	for _, at := range f.running(true) {
		for _, other := range f.running(true) {
			name := other.d.WAN().Local().Name
			if m, _ := at.d.WAN().Member(name); m.Status != gossip.StatusAlive {
				return fmt.Errorf("the status of %s at %s is %s", name, at.key, m.Status)
			}
		}
	}
	return nil
}

// wantWholeWAN waits until wanIsWhole, and checks that this lasts longer than any suspicion.
func (f *fleet) wantWholeWAN(when string) {
	f.t.Helper()
	f.eventually(when, f.wanIsWhole)
	for range 70 {
		time.Sleep(time.Second)
		if err := f.wanIsWhole(); err != nil {
			f.t.Fatalf("%s, a member failed again: %v", when, err)
		}
	}
}

// withGossipingBranches has the hub fra with two servers, the datacenter ams, and the branches kiosk and shop. shop has two servers.
func withGossipingBranches(t *testing.T, do func(*fleet)) {
	withFleet(t, func(f *fleet) {
		f.enrol("fra2", trust.Server, "fra")
		f.enrol("ams1", trust.NewDatacenter, "ams")
		f.enrol("kiosk1", trust.NewBranch, "kiosk")
		f.enrol("shop1", trust.NewBranch, "shop")
		code, n := f.invite("shop1", rpc.InviteRequest{Role: trust.Server}), f.add(spec{key: "shop2"})
		e, err := f.apply(n.ip, n.key, code)
		mustSucceed(f.t, err)
		f.install(n, e)
		f.eventually("after the enrolment", f.wanIsWhole)
		do(f)
	})
}

func (f *fleet) cutOffShop() {
	for _, other := range []string{"fra1", "fra2", "ams1", "kiosk1"} {
		f.net.Cut(f.nodes["shop1"].ip, f.nodes[other].ip)
		f.net.Cut(f.nodes["shop2"].ip, f.nodes[other].ip)
	}
}

func (f *fleet) wantWANStatus(at, name string, want gossip.Status) {
	f.t.Helper()
	f.eventually(name+" at "+at, func() error {
		if m, _ := f.nodes[at].d.WAN().Member(name); m.Status != want {
			return fmt.Errorf("its status is %s, want %s", m.Status, want)
		}
		return nil
	})
}

func TestBranchGossip(t *testing.T) {
	withGossipingBranches(t, func(f *fleet) {
		for _, cut := range []time.Duration{6 * time.Second, 2 * time.Minute} { // The first cut leaves only suspicions.
			f.cutOffShop()
			time.Sleep(cut)
			f.net.HealAll()
			time.Sleep(20 * time.Second)
			mustSucceed(f.t, f.wanIsWhole())
			f.wantWholeWAN(fmt.Sprint("after a cut of ", cut))
		}
		for _, key := range []string{"shop1", "fra1", "kiosk1", "ams1"} {
			mustSucceed(f.t, f.stop(f.nodes[key]), f.start(f.nodes[key]))
		}
		f.wantWholeWAN("after restarts")

		old := f.identity("fra1").Ledger.WAN.Keys[0]
		f.must("fra1", "PUT /v1/enrolment/replace-root", "{}")
		f.eventually("a new WAN key", func() error {
			keys := f.identity("ams1").Ledger.WAN.Keys
			if slices.Contains(f.identity("shop1").Ledger.WAN.Keys, keys[0]) {
				f.t.Fatal("the branch has the key of the federation")
			}
			if slices.Contains(keys, old) {
				return errors.New("the old one is still installed")
			}
			return nil
		})
		f.wantWholeWAN("with the new key")
		if _, ok := f.nodes["ams1"].d.WAN().CachedCoordinate("shop2.shop"); !ok {
			f.t.Error("no answer of the branch to a probe has reached ams1")
		}
		mustSucceed(f.t, f.leave(f.nodes["shop2"]))
		f.wantWANStatus("kiosk1", "shop2.shop", gossip.StatusLeft)
	})
}

// TestBranchGossipAfterRemoval removes a datacenter while a branch is off. The branch returns just after another one, when the
// other servers do not repeat their list for a join.
func TestBranchGossipAfterRemoval(t *testing.T) {
	withGossipingBranches(t, func(f *fleet) {
		for _, key := range []string{"kiosk1", "shop1", "shop2", "ams1"} {
			mustSucceed(f.t, f.stop(f.nodes[key]))
		}
		time.Sleep(2 * time.Minute)
		mustSucceed(f.t, f.nodes["fra1"].d.WAN().RemoveDatacenter("ams"))
		time.Sleep(time.Minute)
		mustSucceed(f.t, f.start(f.nodes["shop1"]))
		time.Sleep(5 * time.Second)
		mustSucceed(f.t, f.start(f.nodes["kiosk1"]))
		f.eventually("the branch forgets ams", func() error {
			if all := f.nodes["kiosk1"].d.WAN().DatacenterNames(); slices.Contains(all, "ams") {
				return fmt.Errorf("it lists %v", all)
			}
			return nil
		})
	})
}

// The kinds of connections in package wan/paths.
const pathPackets, pathGossip, pathServer = 1, 2, 3

func (f *fleet) pathAddress(key string) []byte {
	at := f.nodes[key].d.WAN().Advertised()
	ip := at.Addr().As16()
	return binary.BigEndian.AppendUint16(ip[:], at.Port())
}

// openPath opens a connection of package wan/paths on the link between two servers.
func (f *fleet) openPath(from, over, to string, kind byte) net.Conn {
	c, err := f.nodes[from].d.Links().To(f.nodes[over].d.WAN().Advertised()).Open(f.t.Context())
	mustSucceed(f.t, err)
	_, err = c.Write(slices.Concat([]byte{wire.FirstPaths, kind, 0}, f.pathAddress(to), f.pathAddress(from), []byte("\x03fra")))
	mustSucceed(f.t, err)
	return c
}

func TestBranchGossipIsForged(t *testing.T) {
	withGossipingBranches(t, func(f *fleet) {
		time.Sleep(10 * time.Second) // until all links are up
		for _, c := range []struct {
			from, over, to string
			kind           byte
			want           bool
		}{
			{"shop1", "fra1", "ams1", pathGossip, true}, {"fra1", "shop1", "shop2", pathGossip, false},
			{"shop1", "fra1", "ams1", pathServer, false}, {"shop1", "fra1", "fra1", pathServer, false},
			{"shop1", "fra1", "kiosk1", pathServer, false}, {"fra1", "shop1", "shop1", pathServer, false},
		} {
			conn, answer := f.openPath(c.from, c.over, c.to, c.kind), []byte{1}
			if _, err := conn.Read(answer); (answer[0] == 0) != c.want {
				f.t.Errorf("%+v: got the answer %v, %v", c, answer, err)
			}
			_ = conn.Close()
		}

		type fields = map[string]any
		packets := f.openPath("shop1", "fra1", "fra1", pathPackets)
		forge := func(kind string, message fields) {
			var body []byte
			mustSucceed(f.t, codec.NewEncoderBytes(&body, &codec.MsgpackHandle{}).Encode(message))
			size := binary.BigEndian.AppendUint16([]byte{0}, uint16(len(kind)+len(body)))
			for _, to := range []string{"fra1", "fra2", "kiosk1"} {
				_, err := packets.Write(slices.Concat(f.pathAddress(to), size, []byte(kind), body))
				mustSucceed(f.t, err)
			}
		}
		const ping, dead, leave, event = "\x00", "\x05", "\x08\x00", "\x08\x03"
		f.net.Host("10.9.9.9")
		forge(ping, fields{"Node": "fra1.fra", "SourceAddr": []byte{10, 9, 9, 9}, "SourcePort": 53})
		for _, incarnation := range []uint32{math.MaxUint32, 1000} {
			forge(dead, fields{"Node": "ams1.ams", "From": "shop1.shop", "Incarnation": incarnation})
		}
		forge(leave, fields{"Node": "fra2.fra", "LTime": 1 << 30, "Prune": true})
		time.Sleep(time.Second)
		mustSucceed(f.t, f.wanIsWhole())
		if sent := f.net.Counters(f.nodes["fra1"].ip, "10.9.9.9"); sent != (memnet.Counters{}) {
			f.t.Errorf("the hub has sent %+v to a stranger", sent)
		}

		mustSucceed(f.t, f.stop(f.nodes["ams1"]), f.stop(f.nodes["shop2"]))
		f.wantWANStatus("fra2", "ams1.ams", gossip.StatusFailed)
		f.wantWANStatus("fra2", "shop2.shop", gossip.StatusFailed)
		forge(event, fields{"Name": "consul:datacenters", "LTime": 400, "Payload": `{"ams": {"Gone": true, "At": 1}}`})
		forge(leave, fields{"Node": "ams1.ams", "LTime": 1 << 30})
		forge(leave, fields{"Node": "shop2.shop", "LTime": 1 << 30})
		mustSucceed(f.t, f.nodes["shop1"].d.WAN().ForceLeave("ams1.ams", false))
		_, err := f.nodes["shop1"].d.WAN().Join(f.t.Context(), []string{f.nodes["fra2"].d.WAN().Advertised().String()})
		mustSucceed(f.t, err)
		time.Sleep(10 * time.Second)
		for _, at := range []string{"fra1", "fra2", "kiosk1"} {
			f.wantWANStatus(at, "shop2.shop", gossip.StatusLeft)
			f.wantWANStatus(at, "ams1.ams", gossip.StatusFailed)
		}
	})
}
