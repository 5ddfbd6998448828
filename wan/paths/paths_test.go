package paths

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/model/capability"
	"consul.internal/rpc/link"
	"consul.internal/rpc/wire"
	"consul.internal/test/memnet"
	"consul.internal/test/stubs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestStrangerIsNotForwarded connects to the server port of a server without TLS, and asks for the way to other machines.
func TestStrangerIsNotForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		defer network.Close()
		host, self := network.Host("10.0.0.1"), netip.MustParseAddrPort("10.0.0.1:8302")
		cfg := wire.DefaultConfig()
		cfg.Addr = "10.0.0.1:8300"
		port := must(wire.New(cfg, stubs.Wire(wire.Deps{Network: host})))
		defer port.Close()
		p := New(Config{Datacenter: "dc1", Self: self}, Deps{Port: port, Links: link.New(link.Config{}, link.Deps{}), Logger: zap.NewNop()})
		defer p.Close()
		if err := errors.Join(port.Open(t.Context()), p.Open(t.Context())); err != nil {
			t.Fatal(err)
		}
		pool := must(p.Wrap(host).ListenPacket(t.Context(), self.String()))
		defer pool.Close()

		network.Host("10.0.0.2")
		var members []gossip.AgentMember
		for i, addr := range []netip.Addr{netip.MustParseAddr("10.0.0.2"), gossip.Placeholder("dc2", "any")} {
			id := gossip.Identity{
				ID: fmt.Sprintf("00000000-0000-4000-8000-%012d", i), Datacenter: "dc2", Server: true, ServerPort: 8300,
				Level: capability.Federation, Extra: map[string]string{gossip.TagReach: "10.0.0.2:22"},
			}
			members = append(members, gossip.ReadAgent(gossip.Member{ID: id.ID, Addr: addr, Port: 8302, Tags: id.Tags(), Status: gossip.StatusAlive}))
		}
		p.SetMembers(members, nil, func(*gossip.ServerMember) bool { return false })
		dial := func(h header) net.Conn {
			c := must(network.Host("10.0.0.9").Dial(t.Context(), cfg.Addr))
			must(c.Write([]byte{wire.FirstPaths}))
			if err := h.write(c, "dc9"); err != nil {
				t.Fatal(err)
			}
			return c
		}
		packets := dial(header{Kind: kindPackets})
		for _, to := range []netip.AddrPort{members[0].AddrPort(), members[1].AddrPort(), netip.MustParseAddrPort("10.0.0.2:22")} {
			must(packets.Write(packet{peer: to, data: []byte("on")}.append(nil)))
			for _, k := range []kind{kindGossip, kindServer} {
				if answer := must(io.ReadAll(dial(header{Kind: k, To: encode(to)}))); !bytes.Equal(answer, []byte{unreached}) {
					t.Errorf("kind %d to %s got the answer %v", k, to, answer)
				}
			}
		}
		nested := dial(header{Kind: kindServer, To: encode(self)}) // must not count as a stream of a link
		must(nested.Write([]byte{wire.FirstPaths}))
		_ = header{Kind: kindGossip, To: encode(members[0].AddrPort())}.write(nested, "dc9") // it may be closed already
		must(packets.Write(packet{peer: self, data: []byte("here")}.append(nil)))
		buf := make([]byte, 16)
		if n, from, err := pool.ReadFrom(buf); err != nil || string(buf[:n]) != "here" || from.String() != "10.0.0.9:0" {
			t.Errorf("the pool got %q from %v: %v", buf[:n], from, err)
		}
		time.Sleep(time.Minute)
		if sent := network.Counters("10.0.0.1", "10.0.0.2"); sent != (memnet.Counters{}) {
			t.Errorf("the server has sent %+v", sent)
		}
	})
}

func FuzzConnection(f *testing.F) {
	var b bytes.Buffer
	to := netip.MustParseAddrPort("10.0.0.1:8302")
	if err := (header{Kind: kindPackets, To: encode(to)}).write(&b, "dc1"); err != nil {
		f.Fatal(err)
	}
	f.Add(packet{peer: to, hops: 1, data: []byte("data")}.append(b.Bytes()))
	f.Fuzz(func(t *testing.T, data []byte) {
		in := bytes.NewReader(data)
		h, datacenter, err := readHeader(in)
		if err != nil {
			return
		}
		var again bytes.Buffer
		if err := h.write(&again, datacenter); err != nil {
			t.Fatal(err)
		}
		for pk, err := readPacket(in); err == nil; pk, err = readPacket(in) {
			again.Write(pk.append(nil))
		}
		if !bytes.HasPrefix(data, again.Bytes()) {
			t.Errorf("%x was read as %x", data, again.Bytes())
		}
	})
}
