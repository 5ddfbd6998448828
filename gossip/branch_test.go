package gossip

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"

	"consul.internal/model/capability"
)

// hubLab has the filter of the member n0 for the branch shop. The pool also has the member n1.
type hubLab struct {
	*branchFilter
	t    *testing.T
	shop Neighbor
	n1   netip.AddrPort
	sent map[netip.AddrPort][]byte // the messages that went through BorderDeps.Send
}

func withHub(t *testing.T, do func(*hubLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var pools []*Pool
		for i := range 2 {
			cfg := l.config(i)
			cfg.Label, cfg.Encryption.Keys = "wan", []string{"pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}
			pools = append(pools, l.open(cfg))
		}
		h := &hubLab{t: t, n1: pools[1].Advertised(), sent: map[netip.AddrPort][]byte{}}
		if _, err := pools[0].Join(t.Context(), []string{h.n1.String()}, true); err != nil {
			t.Fatal(err)
		}
		h.shop = Neighbor{"shop", netip.AddrPortFrom(Placeholder("shop", id(7)), 8302)}
		h.branchFilter = pools[0].NewBorder(BorderDeps{
			IsBranch:    func(dc string) bool { return dc == "shop" || dc == "kiosk" },
			UsedOutside: func(_, nodeID string) bool { return nodeID == id(1) },
			Send:        func(to netip.AddrPort, packet []byte) { h.sent[to] = append(h.sent[to], h.open(packet)...) },
		}).filter("shop")
		do(h)
	})
}

func (h *hubLab) open(packet []byte) []byte  { return h.Export(Neighbor{}, packet) }
func (h *hubLab) in(parts ...[]byte) []byte  { return h.open(h.Import(h.shop, joinPacket(parts))) }
func (h *hubLab) out(parts ...[]byte) []byte { return h.Export(h.shop, h.seal(joinPacket(parts))) }

func (h *hubLab) want(what string, got, want []byte) {
	h.t.Helper()
	if !bytes.Equal(got, want) {
		h.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// wantSent checks all that was sent since the last call.
func (h *hubLab) wantSent(what string, to netip.AddrPort, want []byte) {
	h.t.Helper()
	h.want(what, h.sent[to], want)
	if delete(h.sent, to); len(h.sent) > 0 {
		h.t.Errorf("%s: also sent %q", what, h.sent)
	}
	clear(h.sent)
}

// server describes a valid server of the branch, apart from the given pairs of a tag and its value.
func (h *hubLab) server(name string, changes ...string) nodeMessage {
	tags := Identity{ID: id(7), Datacenter: "shop", Server: true, ServerPort: 8300, Level: capability.Latest}.Tags()
	tags[TagVia] = "dc1"
	for pair := range slices.Chunk(changes, 2) {
		tags[pair[0]] = pair[1]
	}
	m := h.local
	return nodeMessage{
		Node: name, Incarnation: 1, Addr: Placeholder("shop", tags[tagID]).AsSlice(), Port: 8302, Meta: pack(tagMagic, tags),
		Vsn: []byte{m.ProtocolMin, m.ProtocolMax, m.ProtocolCur, m.DelegateMin, m.DelegateMax, m.DelegateCur},
	}
}

func serfMessage(kind byte, v any) []byte { return append([]byte{wireUser}, pack(kind, v)...) }

func stateMessage(serf any, nodes ...nodeMessage) []byte {
	state := pack(msgPushPull, serf)
	msg := pack(wirePushPull, stateHeader{len(nodes), len(state), true})
	for _, n := range nodes {
		n.Name, n.Node = n.Node, ""
		msg = append(msg, pack(0, n)[1:]...)
	}
	return append(msg, state...)
}

// forgeries returns messages of which nothing may pass.
func (h *hubLab) forgeries() [][]byte {
	moved, newer := h.server("a.shop"), h.server("a.shop")
	moved.Addr, newer.Vsn[0] = Placeholder("kiosk", id(7)).AsSlice(), 5
	dead := pack(wireDead, suspectMessage{math.MaxUint32, "n1", "a.shop"})
	all := [][]byte{
		pack(wireAlive, moved), pack(wireAlive, newer), pack(wireAlive, h.server("n1")), pack(wireAlive, h.server("a.workshop")),
		dead, joinPacket([][]byte{dead, dead}), pack(9, map[string]any{"Buf": dead}), pack(wireDead, suspectMessage{1, "n1", "n1"}),
		pack(wireSuspect, suspectMessage{1, "a.shop", "n1"}), pack(wireSuspect, suspectMessage{1, "stranger", "a.shop"}),
		pack(wireAck, ackMessage{}), pack(wireAck, ackMessage{SeqNo: 1}), pack(wireNack, ackMessage{SeqNo: 1}),
		pack(wireIndirectPing, pingMessage{Node: "stranger", Target: []byte{10, 9, 9, 9}, Port: 53}),
		serfMessage(msgLeave, intent{5, "stranger"}), serfMessage(msgJoin, intent{5, "n1"}),
	}
	for _, tag := range []string{
		"dc=dc1", "role=node", "id=" + id(1), "reach=a.example:1", "via=", "via=dc2", "via=dc1,kiosk", "chosen=x", "rc_tm=1s",
	} {
		all = append(all, pack(wireAlive, h.server("a.shop", strings.Split(tag, "=")...)))
	}
	for _, kind := range []byte{msgPushPull, msgUserEvent, msgQuery, 5, 6, msgKeyRequest, msgKeyResponse, 9, msgReport, msgResult} {
		all = append(all, serfMessage(kind, intent{5, "a.shop"}))
	}
	return all
}

func (h *hubLab) truths() [][]byte {
	return [][]byte{
		pack(wireAlive, h.server("a.shop")), pack(wireDead, suspectMessage{1, "a.shop", "a.shop"}),
		serfMessage(msgLeave, intent{5, "a.shop"}), serfMessage(msgJoin, intent{6, "a.shop"}),
	}
}

func TestBranchSpeaksOnlyOfItself(t *testing.T) {
	withHub(t, func(h *hubLab) {
		truths := h.truths()
		for _, msg := range h.forgeries() {
			h.want("alone", h.in(msg), nil)
			h.want("in a compound message", h.in(append([][]byte{msg}, truths...)...), joinPacket(truths))
			h.wantSent("a forgery", h.n1, nil)
		}
		latest := h.latestTimes()
		if latest.members <= maxClockStep || latest.events <= maxClockStep || latest.members > 2*maxClockStep {
			h.t.Errorf("the latest times are %+v", latest)
		}
		leap := map[string]any{"LTime": maxLeap, "Node": "a.shop", "Prune": true}
		h.want("a leap", h.in(serfMessage(msgLeave, leap)), serfMessage(msgLeave, intent{latest.members, "a.shop"}))

		own := h.server("a.shop")
		h.want("a state exchange", h.importStream(h.shop, stateMessage(map[string]any{
			"LTime": maxLeap, "EventLTime": maxLeap, "QueryLTime": maxLeap, "Events": []any{leap},
			"StatusLTimes": map[string]uint64{"a.shop": maxLeap, "n1": 9}, "LeftMembers": []string{"n1", "a.shop"},
		}, h.server("n1"), own, h.server("b.shop", "dc", "dc1"))),
			stateMessage(serfState{latest.members, latest.events, 0, map[string]uint64{"a.shop": latest.members}, []string{"a.shop"}}, own))
	})
}

func TestBranchHasFewMembers(t *testing.T) {
	withHub(t, func(h *hubLab) {
		admitted := func(i int) bool { return h.in(pack(wireAlive, h.server(fmt.Sprint(i, ".shop")))) != nil }
		for i := range 2 * maxBranchMembers {
			if admitted(i) != (i < maxBranchMembers) {
				h.t.Errorf("wrong decision on member %d", i)
			}
		}
		h.names["1.shop"] = time.Now().Add(-reconnectTimeout - time.Second)
		if !admitted(0) || !admitted(1000) || admitted(1001) {
			h.t.Error("a known name must stay, and an unused one must make room")
		}
	})
}

func TestBranchProbes(t *testing.T) {
	withHub(t, func(h *hubLab) {
		ping := func(seq uint32, node string, source netip.AddrPort) pingMessage {
			return pingMessage{SeqNo: seq, Node: node, SourceAddr: source.Addr().AsSlice(), SourcePort: source.Port()}
		}
		self, probe := h.pool.Advertised(), pack(wirePing, ping(70, "a.shop", h.n1))
		h.want("a probe", h.out(probe), pack(wirePing, ping(1, "a.shop", self)))
		near, far := pack(1, coordinate.Coordinate{Vec: []float64{0.1}}), pack(1, coordinate.Coordinate{Vec: []float64{1e9}})
		h.in(pack(wireAck, ackMessage{70, near}), pack(wireAck, ackMessage{1, near}), pack(wireAck, ackMessage{1, near}))
		h.wantSent("its answer", h.n1, pack(wireAck, ackMessage{70, near}))
		h.out(probe, probe)
		h.in(pack(wireAck, ackMessage{2, far}))
		h.wantSent("a far coordinate", h.n1, pack(wireAck, ackMessage{70, nil}))
		time.Sleep(h.pool.cfg.Timers.StreamTimeout)
		h.in(pack(wireAck, ackMessage{3, near}))
		h.wantSent("a late answer", h.n1, nil)

		indirect := pack(wireIndirectPing, ping(71, "n2", h.n1))
		h.want("probes of others", h.out(indirect, pack(wirePing, ping(72, "n2", h.n1))), nil)
		h.wantSent("an indirect probe", self, indirect)

		forged, clean := ping(5, "n1", netip.MustParseAddrPort("10.9.9.9:53")), ping(5, "n1", h.shop.Addr)
		forged.Target, forged.Port = forged.SourceAddr, 53
		h.want("probes by the branch", h.in(pack(wirePing, forged), pack(wirePing, forged)), pack(wirePing, clean))
		clean.Target, clean.Port = h.n1.Addr().AsSlice(), h.n1.Port()
		h.want("an indirect probe by the branch", h.in(pack(wireIndirectPing, forged)), pack(wireIndirectPing, clean))
	})
}

func TestBranchSuspicionReachesOnlyTheSuspect(t *testing.T) {
	withHub(t, func(h *hubLab) {
		dead, challenge := pack(wireDead, suspectMessage{1, "n1", "a.shop"}), pack(wireSuspect, suspectMessage{1, "n1", "shop"})
		h.want("the packet", h.in(dead, dead), nil)
		h.wantSent("two suspicions", h.n1, challenge)
		n1, _ := h.member("n1")
		exchange := func(state memberlist.NodeStateType, meta []byte) {
			time.Sleep(challengePause)
			h.importStream(h.shop, stateMessage(nil, nodeMessage{Node: "n1", Incarnation: 1, State: state, Meta: meta}))
		}
		exchange(memberlist.StateAlive, n1.meta)
		h.wantSent("a correct state", h.n1, nil)
		exchange(memberlist.StateDead, n1.meta)
		h.wantSent("a dead member", h.n1, challenge)
		exchange(memberlist.StateAlive, pack(tagMagic, map[string]string{tagStart: "1"}))
		h.wantSent("an earlier run", h.n1, challenge)
	})
}

func TestBranchLeaveReachesOnlyItsMember(t *testing.T) {
	withHub(t, func(h *hubLab) {
		prune := serfMessage(msgLeave, map[string]any{"LTime": maxLeap, "Node": "n1", "Prune": true})
		h.want("the packet", h.in(prune, prune), nil)
		h.wantSent("two leaves", h.n1, serfMessage(msgLeave, intent{h.latestTimes().members, "n1"}))
	})
}

func TestBranchGetsNoQueries(t *testing.T) {
	withHub(t, func(h *hubLab) {
		event := serfMessage(msgUserEvent, intent{})
		for kind := byte(msgQuery); kind != 0; kind++ {
			h.want("a packet", h.out(serfMessage(kind, "key"), event, pack(9, "key")), event)
		}
		h.want("a stranger's packet", h.Export(h.shop, slices.Concat(h.keys.header, event)), nil)
	})
}

func TestBranchStreams(t *testing.T) {
	withHub(t, func(h *hubLab) {
		for _, input := range []string{"\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x00\x00\x00\x02\x08\x03", "\x00\x00\x00\x02\x09\x80"} {
			if _, err := h.Accepted(h.shop, readerConn{r: strings.NewReader(input)}).Read(make([]byte, 1)); err != errBorder {
				h.t.Errorf("Read of %q = %v, want errBorder", input, err)
			}
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		near, far := net.Pipe()
		defer far.Close()
		query, _ := encryptFrame(h.keys.keys.GetPrimaryKey(), serfMessage(msgQuery, "key"), "wan")
		c := h.Accepted(h.shop, near)
		for i := range query {
			if _, err := c.Write(query[i : i+1]); (err == errBorder) != (i == len(query)-1) {
				h.t.Errorf("byte %d of a query: %v", i, err)
			}
		}
		for range maxBranchStreams {
			wg.Go(func() { _, _ = h.Accepted(h.shop, near).Read(nil) })
		}
		synctest.Wait()
		if _, err := c.Read(nil); err != errBranchBusy {
			h.t.Errorf("one stream too many: %v", err)
		}
	})
}

// FuzzBranchFilter damages valid and forged messages. What passes is read without the filter's types.
func FuzzBranchFilter(f *testing.F) {
	for seed := range uint64(4) {
		f.Add(seed, []byte{wireCompound, 2, 0})
	}
	f.Fuzz(func(t *testing.T, seed uint64, extra []byte) {
		withHub(t, func(h *hubLab) {
			random := rand.New(rand.NewPCG(seed, 0))
			damage := func(msg []byte) []byte {
				msg = bytes.Clone(msg)
				for range random.IntN(4) {
					msg[random.IntN(len(msg))] = byte(random.Uint32())
				}
				return msg[:min(len(msg), 1+random.IntN(8*len(msg)))]
			}
			all := slices.Concat(h.forgeries(), h.truths(), [][]byte{extra})
			const other = "\xa6victim" // as MessagePack
			state := stateMessage(serfState{StatusLTimes: map[string]uint64{other[1:]: 1}}, h.server(other[1:]), h.server("a.shop"))
			for range 2000 {
				if got := h.importStream(h.shop, damage(state)); bytes.Contains(got, []byte("Name"+other)) || bytes.Contains(got, []byte("\x81"+other)) {
					h.t.Fatalf("the state %q has passed", got)
				}
				packet := damage(joinPacket([][]byte{all[random.IntN(len(all))], all[random.IntN(len(all))]}))
				for _, msg := range splitPacket(h.in(packet)) {
					var fields map[string]any
					ok := decode(bytes.TrimPrefix(msg, []byte{wireUser})[1:], &fields)
					if msg[0] <= wireIndirectPing {
						ok = ok && fmt.Sprintf("%s", fields["SourceAddr"]) == string(h.shop.Addr.Addr().AsSlice())
					} else {
						ok = ok && strings.HasSuffix(fmt.Sprintf("%s", fields["Node"]), ".shop") && (msg[0] != wireUser || msg[1] <= msgJoin)
					}
					if !ok {
						h.t.Fatalf("%q has passed as %q", packet, msg)
					}
				}
			}
		})
	})
}
