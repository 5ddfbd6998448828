package gossip

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"go.uber.org/zap"
)

// FuzzKeyring tests that an accepted keyring file has valid keys and is written as it was read.
func FuzzKeyring(f *testing.F) {
	f.Add([]byte(`["` + keyA + `","` + keyB + `"]`))
	f.Add([]byte(`["AAAA"]`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := decodeKeyring(data)
		if err != nil {
			return
		}
		if len(keys) == 0 {
			t.Fatal("no keys and no error")
		}
		for _, k := range keys {
			if memberlist.ValidateKey(k) != nil {
				t.Fatalf("a key of %d bytes", len(k))
			}
		}
		out, err := encodeKeyring(keys)
		if err != nil {
			t.Fatal(err)
		}
		again, err := decodeKeyring(out)
		if err != nil || len(again) != len(keys) {
			t.Fatal(err)
		}
	})
}

// FuzzSnapshot tests that all addresses read from a snapshot file are valid.
func FuzzSnapshot(f *testing.F) {
	f.Add([]byte("alive: a 10.0.0.1:8301\nnot-alive: a\nleave\nclock: 7\n"), false)
	f.Fuzz(func(t *testing.T, data []byte, rejoin bool) {
		known, err := readSnapshot(bytes.NewReader(data), rejoin)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range known {
			if !a.At.IsValid() {
				t.Fatal(a)
			}
		}
	})
}

// FuzzMemberFilter tests that no tags or messages cause a panic, and that each admitted member has a
// name, an ID and an address.
func FuzzMemberFilter(f *testing.F) {
	tags, err := encode(tagMagic, map[string]string{"id": id(1), "dc": "dc1"})
	if err != nil {
		f.Fatal(err)
	}
	intent, err := encode(msgJoin, struct {
		LTime uint64
		Node  string
	}{3, "a"})
	if err != nil {
		f.Fatal(err)
	}
	f.Add("a", []byte{10, 0, 0, 1}, uint16(1), tags, intent)
	f.Fuzz(func(t *testing.T, name string, addr []byte, port uint16, meta, msg []byte) {
		cfg := DefaultLAN()
		cfg.Name, cfg.NodeID = "me", id(0)
		g := newMemberFilter(cfg, checkDC, zap.NewNop())
		n := &memberlist.Node{Name: name, Addr: addr, Port: port, Meta: meta}
		if g.NotifyAlive(n) == nil && name != "me" {
			r := g.byName[name]
			if r == nil || r.id == "" || !r.addr.Addr().IsValid() || ValidName(name) != nil || decodeTags(meta)["dc"] != "dc1" {
				t.Fatalf("admitted: %q %+v", name, r)
			}
		}
		g.NotifyConflict(&memberlist.Node{Name: name, Addr: addr, Port: port, Meta: meta}, n)
		b := &messageFilter{Delegate: noDelegate{}, members: g, prober: newProber(cfg, g, Deps{}, func() bool { return true })}
		b.NotifyMsg(msg)
		b.MergeRemoteState(msg, true)
	})
}

// TestConcurrentMerges needs the race detector. memberlist calls NotifyMerge without its lock, once for each incoming join.
func TestConcurrentMerges(t *testing.T) {
	cfg := DefaultLAN()
	cfg.Name, cfg.NodeID = "me", id(0)
	f := newMemberFilter(cfg, checkDC, zap.NewNop())
	var wg sync.WaitGroup
	for i := range 8 {
		tags, err := encode(255, map[string]string{"dc": "dc1", tagID: id(i + 1)})
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			_ = f.NotifyMerge([]*memberlist.Node{{Name: "me", Addr: []byte{10, 0, 0, 1}, Port: 1, Meta: tags}})
		})
	}
	wg.Wait()
	if len(f.logged) != 8 {
		t.Errorf("%d conflicts were logged, want 8", len(f.logged))
	}
}

type noDelegate struct{ memberlist.Delegate }

func (noDelegate) NotifyMsg([]byte)              {}
func (noDelegate) MergeRemoteState([]byte, bool) {}

// TestHostile sends random and damaged messages to real ports, with and without encryption. The pool
// must go on working, without members that do not exist.
func TestHostile(t *testing.T) {
	for name, keys := range map[string][]string{"plain": nil, "key": {keyA}} {
		t.Run(name, func(t *testing.T) {
			var pools []*Pool
			for i := range 2 {
				cfg := DefaultLAN()
				cfg.Name, cfg.NodeID = string(rune('a'+i)), id(i)
				cfg.Bind = netip.MustParseAddrPort("127.0.0.1:0")
				cfg.Tags = map[string]string{"dc": "dc1"}
				cfg.Encryption.Keys = keys
				p, err := New(cfg, Deps{Logger: zap.NewNop(), Check: checkDC})
				if err != nil {
					t.Fatal(err)
				}
				if err := p.Open(t.Context()); err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				pools = append(pools, p)
			}
			events := collect(pools[0])
			target := pools[0].Advertised().String()
			sendGarbage(t, target)
			if err := joinEventually(t.Context(), pools[1], target); err != nil {
				t.Errorf("the pool no longer works: %v", err)
			}
			for _, e := range events() {
				if e.Kind != User && e.Member.Name != "a" && e.Member.Name != "b" {
					t.Errorf("event of a member that does not exist: %+v", e)
				}
			}
			for _, m := range pools[0].Members() {
				if m.Name != "a" && m.Name != "b" {
					t.Errorf("member that does not exist: %+v", m)
				}
			}
			if _, err := pools[1].Ping(t.Context(), "a"); err != nil {
				t.Errorf("ping: %v", err)
			}
			if keys == nil {
				// The same message with a node ID is accepted, so the test can fail.
				whole := anonymous()
				whole.Meta = append([]byte("\xff\x82\xa2dc\xa3dc1\xa2id\xd9\x24"), id(9)...)
				sendUntil(t, target, whole, func() bool { _, ok := pools[0].Member("evil"); return ok })
			}
		})
	}
}

// joinEventually retries until the connection limit for this address admits another connection. The
// connections of the test are still being closed.
func joinEventually(ctx context.Context, p *Pool, target string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		_, err := p.Join(ctx, []string{target}, true)
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// msgAlive is the type of memberlist's message about a living node.
const msgAlive = 4

// alive is the content of that message.
type alive struct {
	Incarnation uint32
	Node        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Vsn         []uint8
}

// anonymous returns a message about a node without a node ID.
func anonymous() alive {
	return alive{1, "evil", []byte{127, 0, 0, 1}, 1, []byte("\xff\x81\xa2dc\xa3dc1"), []uint8{1, 5, 2, 2, 5, 4}}
}

func sendUntil(t *testing.T, target string, m alive, seen func() bool) {
	t.Helper()
	udp, err := net.Dial("udp", target)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	packet, err := encode(msgAlive, m)
	if err != nil {
		t.Fatal(err)
	}
	again, end := time.NewTicker(10*time.Millisecond), time.After(10*time.Second)
	defer again.Stop()
	for !seen() {
		_, _ = udp.Write(packet) // repeated if lost
		select {
		case <-again.C:
		case <-end:
			t.Fatal("a valid member was not admitted, so this test cannot fail")
		}
	}
}

// sendGarbage sends messages that start like valid ones and continue at random.
func sendGarbage(t *testing.T, target string) {
	chance := rand.New(rand.NewPCG(1, 2))
	udp, err := net.Dial("udp", target)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	good, err := encode(msgAlive, anonymous())
	if err != nil {
		t.Fatal(err)
	}
	message := func() []byte {
		b := make([]byte, 1+chance.IntN(600))
		for i := range b {
			b[i] = byte(chance.Uint32())
		}
		switch chance.IntN(3) {
		case 0:
			b[0] = byte(chance.IntN(16))
		case 1:
			b = bytes.Clone(good)
			for range chance.IntN(4) {
				b[chance.IntN(len(b))] = byte(chance.Uint32())
			}
		}
		return b
	}
	for range 20000 {
		_, _ = udp.Write(message()) // the kernel may reject some
	}
	for range 500 {
		c, err := net.DialTimeout("tcp", target, 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write(message()) // the other end may close the connection
		_ = c.Close()
	}
}
