package gossip

import (
	"bufio"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/test/memnet"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"go.uber.org/zap"
)

var large = flag.Bool("gossip.large", false, "repeat TestExchangeInterval with 10,000 members, which takes half a minute")

// Types of memberlist's messages.
const (
	typePing     = 0
	typeAck      = 2
	typeSuspect  = 3
	typePushPull = 6
	typeCompound = 7
)

// nodeState describes a member in a full exchange, and exchangeHeader precedes all of them.
type (
	nodeState struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       int
		Vsn         []uint8
	}
	exchangeHeader struct {
		Nodes, UserStateLen int
		Join                bool
	}
)

// crowd simulates many members at one address. They answer probes and exchange states, but
// never send anything of their own, so that a pool of 10,000 costs as much as one member.
type crowd struct {
	listener net.Listener
	packets  net.PacketConn
	state    []byte // the full state of all members

	exchanges, received atomic.Int64 // streams, and their bytes
	datagrams           atomic.Int64
}

const crowdAddr = "10.200.0.1:8301"

func newCrowd(tb testing.TB, host *memnet.Host, n int) *crowd {
	tb.Helper()
	c := &crowd{}
	var err error
	if c.listener, err = host.Listen(tb.Context(), crowdAddr); err != nil {
		tb.Fatal(err)
	}
	if c.packets, err = host.ListenPacket(tb.Context(), crowdAddr); err != nil {
		tb.Fatal(err)
	}
	c.state = encodeExchange(tb, exchangeHeader{Nodes: n})
	at := netip.MustParseAddrPort(crowdAddr)
	for i := range n {
		identity := Identity{ID: id(i + 1), Datacenter: "dc1", Build: "1.21.0:0123abcd"}
		tags := identity.Tags()
		tags[tagStart] = formatStart(time.Now().UnixNano())
		meta, err := encode(tagMagic, tags)
		if err != nil {
			tb.Fatal(err)
		}
		// Without protocol 5, packets have no checksum.
		c.state = append(c.state,
			encodeValue(tb, nodeState{fmt.Sprintf("node-%05d", i), at.Addr().AsSlice(), at.Port(), meta, 1, 0, []uint8{1, 4, 2, 2, 5, 4}})...)
	}
	go c.answerPackets()
	go c.answerStreams(encodeExchange(tb, exchangeHeader{}))
	return c
}

func encodeValue(tb testing.TB, v any) (out []byte) {
	if err := codec.NewEncoderBytes(&out, &codec.MsgpackHandle{}).Encode(v); err != nil {
		tb.Fatal(err)
	}
	return out
}

func encodeExchange(tb testing.TB, h exchangeHeader) []byte {
	return append([]byte{typePushPull}, encodeValue(tb, h)...)
}

func (c *crowd) close() { _, _ = c.listener.Close(), c.packets.Close() }

func (c *crowd) answerPackets() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := c.packets.ReadFrom(buf)
		if err != nil {
			return
		}
		c.datagrams.Add(1)
		for _, msg := range splitCompound(buf[:n]) {
			var ping struct{ SeqNo uint32 }
			if msg[0] != typePing || !decode(msg[1:], &ping) {
				continue
			}
			if ack, err := encode(typeAck, ping); err == nil {
				_, _ = c.packets.WriteTo(ack, from)
			}
		}
	}
}

// splitCompound returns the messages of a packet.
func splitCompound(p []byte) (out [][]byte) {
	if p[0] != typeCompound {
		return [][]byte{p}
	}
	lengths, rest := p[2:], p[2+2*int(p[1]):]
	for i := range int(p[1]) {
		n := binary.BigEndian.Uint16(lengths[2*i:])
		out, rest = append(out, rest[:n]), rest[n:]
	}
	return out
}

// answerStreams answers a join with all members, and a regular exchange with none.
func (c *crowd) answerStreams(none []byte) {
	for {
		conn, err := c.listener.Accept()
		if err != nil {
			return
		}
		join, n, err := readExchange(conn)
		if err == nil {
			c.exchanges.Add(1)
			c.received.Add(n)
			if join {
				_, err = conn.Write(c.state)
			} else {
				_, err = conn.Write(none)
			}
		}
		if err == nil {
			_, _ = io.Copy(io.Discard, conn) // until the other end closes it
		}
		_ = conn.Close()
	}
}

type countingReader struct {
	io.Reader
	n int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.n += int64(n)
	return n, err
}

// readExchange reads one full state and returns its size.
func readExchange(conn io.Reader) (join bool, size int64, err error) {
	counting := &countingReader{Reader: conn}
	r := bufio.NewReaderSize(counting, 64<<10)
	kind, err := r.ReadByte()
	if err == nil && kind != typePushPull {
		err = errors.New("not an exchange")
	}
	var h exchangeHeader
	dec := codec.NewDecoder(r, &codec.MsgpackHandle{})
	if err == nil {
		err = dec.Decode(&h)
	}
	for range h.Nodes {
		var s nodeState
		if err == nil {
			err = dec.Decode(&s)
		}
	}
	if err == nil {
		_, err = r.Discard(h.UserStateLen)
	}
	return h.Join, counting.n, err
}

// liveHeap returns the bytes of all reachable objects.
func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties sync.Pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestExchangeInterval checks that the full exchanges which a member starts cost it about the
// same in every pool, although each one is larger in a larger pool.
func TestExchangeInterval(t *testing.T) {
	sizes := []int{100, 1000}
	if *large {
		sizes = append(sizes, 10_000)
	}
	perMinute := map[int]float64{}
	for _, n := range sizes {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			c := newCrowd(t, l.net.Host("10.200.0.1"), n-1)
			p := l.open(l.config(0))
			alone := liveHeap()
			if _, err := p.Join(t.Context(), []string{crowdAddr}, true); err != nil {
				t.Fatal(err)
			}
			if got := count(p, StatusAlive); got != n {
				t.Fatalf("%d of %d members", got, n)
			}
			time.Sleep(10 * time.Minute) // the first exchanges are not postponed
			streams, bytes, span := c.exchanges.Load(), c.received.Load(), time.Duration(max(n, 1000))*2*time.Second
			time.Sleep(span - time.Minute)
			before := c.datagrams.Swap(0)
			<-time.After(time.Minute)
			idle := c.datagrams.Load()
			t.Logf("%d members: %d KiB of heap, %d packets sent a minute, and %d more after the join",
				n, (liveHeap()-alone)>>10, idle, before-int64(float64(idle)*(9+span.Minutes())))
			streams, bytes = c.exchanges.Load()-streams, c.received.Load()-bytes
			if got := count(p, StatusAlive); got != n || streams == 0 {
				t.Errorf("%d of %d members are alive after %d exchanges", got, n, streams)
			}
			perMinute[n] = float64(bytes) / span.Minutes()
			t.Logf("%d members: %d exchanges in %v, %d bytes each, %.0f bytes sent a minute", n, streams, span, bytes/max(streams, 1), perMinute[n])
			l.close(p)
			c.close()
		})
	}
	for n, got := range perMinute {
		if got > 1.5*perMinute[100] || got < perMinute[100]/2 {
			t.Errorf("%d members: %.0f bytes a minute, and %.0f with 100 members", n, got, perMinute[100])
		}
	}
}

// TestExchangeAfterSuspicion checks that a member of a large pool soon compares states after
// others have suspected it, because it may have missed messages.
func TestExchangeAfterSuspicion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := newCrowd(t, l.net.Host("10.200.0.1"), 999)
		p := l.open(l.config(0))
		if _, err := p.Join(t.Context(), []string{crowdAddr}, true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute) // the first exchanges are not postponed either
		const span = 4 * time.Minute
		before := c.exchanges.Load()
		time.Sleep(span)
		rare := c.exchanges.Load() - before
		suspicion, err := encode(typeSuspect, struct {
			Incarnation uint32
			Node, From  string
		}{100, "n0", "node-00000"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.packets.WriteTo(suspicion, net.UDPAddrFromAddrPort(p.Advertised())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(span)
		if soon := c.exchanges.Load() - before - rare; rare > 1 || soon < earlyExchanges {
			t.Errorf("%d exchanges in %v, and %d after a suspicion", rare, span, soon)
		}
		l.close(p)
		c.close()
	})
}

// BenchmarkServers measures what an agent does for each event of a member.
func BenchmarkServers(b *testing.B) {
	network := memnet.New(1)
	c := newCrowd(b, network.Host("10.200.0.1"), 9_999)
	defer c.close()
	cfg := DefaultLAN()
	cfg.Name, cfg.NodeID, cfg.Bind = "n0", id(0), netip.MustParseAddrPort(ip(0)+":8301")
	cfg.Tags = Identity{ID: id(0), Datacenter: "dc1", Server: true, ServerPort: 8300}.Tags()
	p, err := NewAgentPool(cfg, Deps{Logger: zap.NewNop(), Check: admitAll, Network: network.Host(ip(0))},
		Resolver{Port: 8301}, Search{Retry: Retry{RetryInterval: time.Hour}})
	if err != nil {
		b.Fatal(err)
	}
	defer p.Close()
	if err := p.Open(b.Context()); err != nil {
		b.Fatal(err)
	}
	if _, err := p.Join(b.Context(), []string{crowdAddr}); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if n := len(p.Servers()); n != 1 {
			b.Fatal(n)
		}
	}
}

// BenchmarkExchange measures a full exchange between equal states: reading and comparing one
// state, and encoding the other.
func BenchmarkExchange(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			network := memnet.New(1)
			c := newCrowd(b, network.Host("10.200.0.1"), n-1)
			defer c.close()
			cfg := DefaultLAN()
			cfg.Name, cfg.NodeID, cfg.Bind = "n0", id(0), netip.MustParseAddrPort(ip(0)+":8301")
			cfg.Tags = map[string]string{"dc": "dc1"}
			p, err := New(cfg, Deps{Logger: zap.NewNop(), Check: admitAll, Network: network.Host(ip(0))})
			if err != nil {
				b.Fatal(err)
			}
			defer p.Close()
			if err := p.Open(b.Context()); err != nil {
				b.Fatal(err)
			}
			if _, err := p.Join(b.Context(), []string{crowdAddr}, true); err != nil {
				b.Fatal(err)
			}
			exchange := func(state []byte) []byte {
				conn, err := network.Host("10.200.0.1").Dial(b.Context(), cfg.Bind.String())
				if err != nil {
					b.Fatal(err)
				}
				defer conn.Close()
				go func() { _, _ = conn.Write(state) }()
				answer, err := io.ReadAll(conn)
				if err != nil {
					b.Fatal(err)
				}
				return answer
			}
			state := exchange(encodeExchange(b, exchangeHeader{})) // with what serf adds
			for b.Loop() {
				exchange(state)
			}
			b.ReportMetric(float64(len(state)), "wire-B/op")
		})
	}
}
