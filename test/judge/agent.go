package judge

import (
	"net/http"
	"net/netip"
	"sync/atomic"

	"consul.internal/dnsserver"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
)

// Agent is a running agent, as the judge uses it.
type Agent struct {
	*lab.Agent
	handler http.Handler // of its HTTP server
	// LocalSecret is "" unless the agent is enrolled.
	LocalSecret string

	// crashed is set while a process closes whose disk was taken from an earlier instant. What it does then never happened.
	crashed atomic.Bool
	// endListing is set while the fault of turns.go holds the turn for reads. Only the goroutine that plays the steps uses it.
	endListing func()
	// branch is the agent's site if that is a branch, which the first datacenter never is.
	branch model.Datacenter
	// seen and secrets spare each scene the derivation of an enrolled machine's secrets. The mutex of the world guards them.
	seen    *trust.Identity
	secrets trust.Tokens
}

func newAgent(opened *lab.Agent) *Agent {
	a := &Agent{Agent: opened, handler: opened.HTTP.Handler()}
	if a.Root != nil {
		a.LocalSecret = a.Root.Secret
	}
	return a
}

// exchange passes a query to the agent's DNS server, which tries its fast path first. The judge asks so often that it leaves out
// the socket.
func (a *Agent) exchange(query []byte) (reply []byte) {
	reply, _ = dnsserver.NewDirect(a.DNS).Message(query, netip.IPv6Loopback())
	return reply
}

// subscribers returns how many push sessions for the names of a datacenter the agent serves, and whether it has one itself.
func (a *Agent) subscribers(datacenter string) (served int, subscribes bool) {
	switch {
	case datacenter != a.Datacenter():
		stats, _ := a.Views.Stats(datacenter) // zero without a mirror
		return stats.Relayed, stats.Connected
	case a.Feed != nil:
		return a.Feed.Stats().Sessions, false
	}
	return 0, a.Mirror.Stats().Connected
}

// gossipsOnlyWith reports whether the agent's LAN pool has a key, and no other.
func (a *Agent) gossipsOnlyWith(key string) bool {
	return a.Pools.LAN().EncryptsWith(key) && a.Pools.LAN().Keys() == 1
}

func (a *Agent) dnsSecret() string {
	if id := a.Identity(); id != a.seen {
		a.seen, a.secrets = id, id.Secrets()
	}
	return a.secrets.DNS
}
