package gossip

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeekKeepsPoolsApart(t *testing.T) {
	for name, tc := range map[string]struct {
		own, other        []string // gossip keys
		sendsPlain, fails bool
	}{
		"plain":                      {},
		"encrypted":                  {own: []string{keyA}, other: []string{keyA}},
		"during the switch to a key": {own: []string{keyA}, sendsPlain: true},
		"another key":                {own: []string{keyA}, other: []string{keyB}, fails: true},
		"no key here":                {other: []string{keyA}, fails: true},
		"no key there":               {own: []string{keyA}, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				open := func(i int, keys []string) *Pool {
					cfg := l.config(i)
					cfg.Encryption.Keys = keys
					cfg.Encryption.VerifyIncoming, cfg.Encryption.VerifyOutgoing = !tc.sendsPlain, !tc.sendsPlain
					return l.open(cfg)
				}
				own, a, b := open(0, tc.own), open(1, tc.other), open(2, tc.other)
				defer l.close(own, a, b)
				if _, err := a.Join(t.Context(), []string{b.Advertised().String()}, true); err != nil {
					t.Fatal(err)
				}
				list, err := own.Peek(t.Context(), a.Advertised())
				if (err != nil) != tc.fails || (err == nil && (list.Self.Name != "n1" || len(list.Alive) != 2)) {
					t.Errorf("Peek returns %+v, %v; want n1 with two members, or a failure: %t", list, err, tc.fails)
				}
				time.Sleep(time.Minute)
				if own.Size() != 1 || a.Size() != 2 {
					t.Errorf("after Peek the pools have %d and %d members, want 1 and 2", own.Size(), a.Size())
				}
			})
		})
	}
}

func TestPeekGivesUpOnFrozenAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		own, frozen := l.open(l.config(0)), l.open(l.config(1))
		defer l.close(own, frozen)
		l.net.Host(ip(1)).Freeze()
		defer l.net.Host(ip(1)).Thaw()
		began := time.Now()
		if _, err := own.Peek(t.Context(), frozen.Advertised()); err == nil || time.Since(began) > own.cfg.Timers.DialTimeout {
			t.Errorf("Peek returns %v after %v, want an error within the dial timeout", err, time.Since(began))
		}
	})
}

// FuzzMemberList tests that a list from the network is refused, or has only live members with valid names.
func FuzzMemberList(f *testing.F) {
	at := netip.MustParseAddrPort("10.0.0.1:8301")
	node := pack(0, nodeMessage{Name: "a", Addr: at.Addr().AsSlice(), Port: at.Port(), Meta: pack(tagMagic, map[string]string{"id": "1"})})
	f.Add(slices.Concat(pack(wirePushPull, stateHeader{Nodes: 1}), node[1:]))
	f.Add(pack(wirePushPull, stateHeader{Nodes: 1 << 30}))
	f.Fuzz(func(t *testing.T, data []byte) {
		nodes, err := decodeState(data)
		if err != nil {
			return
		}
		list, err := listOf(nodes, at)
		invalid := func(m Member) bool { return ValidName(m.Name) != nil || m.Status != StatusAlive }
		if err == nil && (list.Self.AddrPort() != at || slices.ContainsFunc(list.Alive, invalid)) {
			t.Errorf("listOf returns %+v", list)
		}
	})
}
