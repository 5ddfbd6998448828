package lan

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/test/memnet"
)

// formerPool plays the agents of the cluster whose snapshot was restored. Thousands of real pools would take minutes.
type formerPool struct {
	*memnet.Host

	mu                 sync.Mutex
	agents             []*formerAgent
	fetches, now, most int // the lists that were fetched in all, that are being fetched, and that were fetched at once
}

type formerAgent struct {
	Identity
	at             netip.AddrPort
	listed         bool // as alive
	silent, frozen bool
	alone          bool // it lists only itself
}

func newFormerPool(t *testing.T, clients int) (*formerPool, *AbsentNodes) {
	l := newLab(t)
	f := &formerPool{Host: l.net.Host("10.0.0.1")}
	for i := range clients + 1 {
		a := &formerAgent{Identity: l.config(2, i == 0).Identity, listed: true}
		a.Name, a.ID, a.at = fmt.Sprint("a", i), uuid(100+i), netip.MustParseAddrPort(fmt.Sprintf("10.1.%d.%d:8301", i/250, i%250+1))
		f.agents = append(f.agents, a)
	}
	f.agents[0].Cluster = "former"
	p, err := New(l.config(1, true), Deps{Logger: zap.NewNop(), Network: f})
	if err == nil {
		err = p.Open(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, p) })
	return f, p.AbsentNodes("restored")
}

func (f *formerPool) loseServer() { f.agents[0].silent, f.agents[0].listed = true, false }

func (f *formerPool) Dial(ctx context.Context, addr string) (net.Conn, error) {
	i := slices.IndexFunc(f.agents, func(a *formerAgent) bool { return a.at.String() == addr })
	if i < 0 || f.agents[i].silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	near, far := net.Pipe()
	go f.serve(far, f.agents[i])
	return near, nil
}

// serve answers a state exchange, which takes 100 ms.
func (f *formerPool) serve(c net.Conn, self *formerAgent) {
	defer c.Close()
	for range 2 { // the label and the request
		if _, err := c.Read(make([]byte, 1024)); err != nil {
			return
		}
	}
	if self.frozen {
		_, _ = io.Copy(io.Discard, c)
		return
	}
	f.count(1)
	time.Sleep(100 * time.Millisecond)
	members := slices.DeleteFunc(slices.Clone(f.agents), func(a *formerAgent) bool { return a != self && (!a.listed || self.alone) })
	const pushPull, tagMagic = 6, 255
	reply := msgpack([]byte{pushPull}, struct{ Nodes int }{len(members)})
	for _, a := range members {
		reply = msgpack(reply, struct {
			Name       string
			Addr, Meta []byte
			Port       uint16
		}{a.Name, a.at.Addr().AsSlice(), msgpack([]byte{tagMagic}, a.Tags()), a.at.Port()})
	}
	f.count(-1)
	_, _ = c.Write(reply)
}

func msgpack[T any](prefix []byte, v T) []byte {
	var out []byte
	codec.NewEncoderBytes(&out, &codec.MsgpackHandle{}).MustEncode(v)
	return append(prefix, out...)
}

func (f *formerPool) count(step int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now += step
	f.fetches, f.most = f.fetches+max(step, 0), max(f.most, f.now)
}

// wantLook looks at all agents of f, and compares how many have each verdict.
func (f *formerPool) wantLook(t *testing.T, when string, a *AbsentNodes, ping, again, unreachable int) {
	t.Helper()
	var nodes []AbsentNode
	for i, agent := range f.agents {
		nodes = append(nodes, AbsentNode{fmt.Sprint("a", i), agent.at.Addr().String()})
	}
	var got [3]int
	for _, v := range a.Look(t.Context(), nodes) {
		got[v]++
	}
	synctest.Wait() // the test changes the agents next
	if want := [3]int{Ping: ping, LookAgain: again, Unreachable: unreachable}; got != want {
		t.Errorf("%s: Look gives %v for Ping, LookAgain and Unreachable, want %v", when, got, want)
	}
}

func TestLookFetchesFewLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFormerPool(t, 1000)
		f.loseServer()
		f.wantLook(t, "a total loss", a, 1000, 1, 0)
		if f.most > minLists || f.fetches < minLists || f.fetches >= 2*minLists {
			t.Errorf("Look has fetched %d lists, and %d at once; want %d to %d, and at most %[3]d at once", f.fetches, f.most, minLists, 2*minLists-1)
		}
	})
}

func TestLookFindsRunningCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFormerPool(t, 20)
		for _, agent := range f.agents[5:] {
			agent.alone, agent.listed = true, false
		}
		f.wantLook(t, "the server answers, though most nodes have lost it", a, 0, 0, 21)
		if o := a.Other(); o == nil || !slices.Equal(o.Servers, []string{"a0"}) || len(o.Clients) != 20 {
			t.Errorf("Other returns %+v, want a0 with 20 client agents", o)
		}
		f.loseServer()
		before := f.fetches
		if f.wantLook(t, "the server reboots", a, 0, 0, 21); f.fetches != before {
			t.Errorf("Look has fetched %d more lists, want none", f.fetches-before)
		}
	})
}

func TestLookWaitsForSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFormerPool(t, 5)
		f.agents[0].silent = true
		for range maxFailedLooks - 1 {
			f.wantLook(t, "the nodes list a silent server", a, 0, 6, 0)
		}
		for range maxFailedLooks {
			f.wantLook(t, "its own node counts as dead", a, 0, 5, 1)
		}
		f.loseServer()
		f.wantLook(t, "the nodes have noticed the loss", a, 5, 0, 1)
	})
}

func TestFailedLookIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFormerPool(t, 1)
		f.loseServer()
		f.agents[1].silent = true
		f.wantLook(t, "the packets are lost", a, 0, 2, 0)
		f.agents[1].silent = false
		f.wantLook(t, "one list is not enough while another may come", a, 0, 2, 0)
		f.wantLook(t, "the server has failed three times", a, 1, 0, 1)
	})
}

func TestLookThatHadToWaitIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, a := newFormerPool(t, 30)
		f.loseServer()
		for _, agent := range f.agents {
			agent.frozen = true
		}
		for range maxFailedLooks - 1 {
			f.wantLook(t, "frozen agents hold all turns", a, 0, 31, 0)
		}
		for _, agent := range f.agents {
			agent.frozen = false
		}
		f.wantLook(t, "the agents run again", a, 30, 0, 1)
	})
}

func TestLookIgnoresOtherAgents(t *testing.T) {
	for name, change := range map[string]func(*formerAgent){
		"another name":       func(a *formerAgent) { a.Name += "-new" },
		"another datacenter": func(a *formerAgent) { a.Datacenter = "dc2" },
	} {
		synctest.Test(t, func(t *testing.T) {
			f, a := newFormerPool(t, 2)
			for _, agent := range f.agents {
				change(agent)
			}
			if f.wantLook(t, name, a, 0, 0, 3); a.Other() != nil {
				t.Errorf("%s: Other returns %+v, want nil", name, a.Other())
			}
		})
	}
}

func TestHasDeparted(t *testing.T) {
	member := func(id int, server bool, datacenter string) gossip.Member {
		return gossip.Member{ID: uuid(id), Tags: Identity{Server: server, Datacenter: datacenter}.Tags()}
	}
	for name, tc := range map[string]struct {
		was, now gossip.Member
		want     bool
	}{
		"a client restarts":          {member(1, false, "dc1"), member(1, false, "DC1"), false},
		"a client moves":             {member(1, false, "dc1"), member(1, false, "dc2"), true},
		"a client moves as a server": {member(1, false, "dc1"), member(1, true, "dc2"), true},
		"a server is renamed":        {member(1, true, "dc1"), member(1, true, "dc2"), false},
		"a server becomes a client":  {member(1, true, "dc1"), member(1, false, "dc1"), false},
		"a server moves as a client": {member(1, true, "dc1"), member(1, false, "dc2"), true},
		"a server's name is reused":  {member(1, true, "dc1"), member(2, true, "dc2"), false},
		"a client reuses that name":  {member(1, true, "dc1"), member(2, false, "dc2"), false},
	} {
		if _, got := hasDeparted(tc.was, tc.now); got != tc.want {
			t.Errorf("%s: hasDeparted returns %t, want %t", name, got, tc.want)
		}
	}
}
