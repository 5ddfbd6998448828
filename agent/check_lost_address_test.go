package agent

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/agent/tokens"
	"consul.internal/model/definition"
)

func (l *testLocal) lose(addresses ...string) {
	var lost []netip.Addr
	for _, a := range addresses {
		lost = append(lost, netip.MustParseAddr(a))
	}
	l.SetLostAddresses(lost)
	time.Sleep(time.Second)
}

func lostState(id, address string) string {
	return id + "=critical No network interface of this machine has the address " + address + " any more."
}

func TestLostAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cfg := newServers(), testConfig()
		cfg.DataDir = t.TempDir()
		cfg.TaggedAddresses = map[string]string{"lan": "10.0.0.1", "lan_ipv6": "2001:db8::1"}
		l := open(t, s, cfg)
		l.service(`{"Name":"plain"}`)
		l.service(`{"Name":"elsewhere","Address":"10.0.0.2"}`)
		l.service(`{"Name":"pinned","Address":"10.0.0.1"}`)
		l.service(`{"Name":"tagged","TaggedAddresses":{"lan_ipv6":{"Address":"2001:DB8:0::1"}}}`)

		l.lose("2001:db8::1")
		tagged := lostState("_lost_address:tagged", "2001:DB8:0::1")
		want(t, "without a tagged address", l.states(), tagged)
		if err := l.Reload(&Set{NodeMeta: map[string]string{"a": "b"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := s.self().TaggedAddresses; len(got) != 1 || got["lan"] == "" {
			t.Errorf("the node has %v", got)
		}

		l.lose("10.0.0.1")
		node, pinned := lostState("_lost_address", "10.0.0.1"), lostState("_lost_address:pinned", "10.0.0.1")
		if err := l.DeregisterCheck(t.Context(), "_lost_address"); err != nil {
			t.Error(err)
		}
		again := &definition.Service{Name: "pinned", Address: "10.0.0.1"}
		if err := l.RegisterService(t.Context(), again, RegisterOptions{ReplaceExistingChecks: true}); err != nil {
			t.Error(err)
		}
		l.service(`{"Name":"recent","Address":"10.0.0.1"}`)
		want(t, "without the node's address", l.states(), node, pinned, lostState("_lost_address:recent", "10.0.0.1"))
		l.service(`{"Name":"recent","Address":"10.0.0.7"}`)
		want(t, "after a correction", l.states(), node, pinned)
		if s.check("_lost_address") == nil || s.check("_lost_address:pinned") == nil || s.check("_lost_address:recent") != nil {
			t.Errorf("the catalog has %q", s.holds())
		}

		l.lose()
		want(t, "after the return", l.states())
		if s.check("_lost_address") != nil || len(s.self().TaggedAddresses) != 2 {
			t.Errorf("the catalog has %q and %v", s.holds(), s.self().TaggedAddresses)
		}
		l.lose("10.0.0.1")
		l.close()
		want(t, "after a restart", open(t, s, cfg).states())
	})
}

func TestLostAddressTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own, err := tokens.New(map[tokens.Kind]string{tokens.Default: "default", tokens.Agent: "agent"}, "", tokens.Never, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		s, cfg := newServers(), testConfig()
		cfg.Set.Services = []definition.Service{{Name: "own", Address: "10.0.0.1", Token: "secret"}}
		l := open(t, s, cfg, func(d *Deps) { d.Tokens = own })
		time.Sleep(time.Second)
		l.lose("10.0.0.1")
		got := strings.Join(s.take(), "\n")
		for _, line := range []string{"_lost_address=critical token:agent", "_lost_address:own=critical token:secret"} {
			if !strings.Contains(got, line) {
				t.Errorf("no %q in\n%s", line, got)
			}
		}
		if duties := l.TokenUses(); len(duties) != 1 {
			t.Errorf("duties: %v", duties)
		}
	})
}
