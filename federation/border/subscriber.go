package border

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/view"
)

// Subscribe chooses the secret with which a session of another datacenter is served. A branch gets this server's DNS token. Any other
// enrolled server gets its own DNS token, under the secret that this server knows, or at a branch under the one that the hub knows. A
// new root replaces the secrets, and the two ends learn that at different times, so the session must not depend on their agreement.
func (g *Gate) Subscribe(next push.Subscribe) push.Subscribe {
	if g == nil {
		return next
	}
	return func(ctx context.Context, r push.Request, wake func()) (view.Subscriber, error) {
		c := rpc.ConnFrom(ctx)
		if g.FromBranch(c) {
			r.Node = ""
		}
		s, err := next(ctx, r, wake)
		if err != nil {
			return nil, err
		}
		return &subscriber{Subscriber: s, gate: g, conn: c, senders: g.senders(c)}, nil
	}
}

// senders returns the servers of other datacenters that c may come from, without those of branches. A link proves only the datacenter. A
// forwarded connection proves nothing.
func (g *Gate) senders(c net.Conn) []*trust.Machine {
	if g.Forwarded(c) {
		return nil
	}
	l, datacenter := g.Ledger(), g.Linked(c)
	servers := []*trust.Machine{g.Dialer(c)}
	if datacenter != "" {
		servers = slices.DeleteFunc(slices.Collect(maps.Values(l.Servers)), func(m *trust.Machine) bool { return m.Site.Datacenter != datacenter })
	}
	return slices.DeleteFunc(servers, func(m *trust.Machine) bool {
		return m == nil || !m.HoldsRoot() || m.Site == g.Site || m.Accessors.DNS == "" || l.IsRevoked(m)
	})
}

// serverAliases has the alias with which each server of the hub has last subscribed at this branch, by the accessor ID of its DNS token.
// The hub takes the branch's word for these. Other aliases, such as the Token of a prepared query, must have a valid MAC.
type serverAliases struct {
	mu     sync.Mutex
	latest map[string]string
}

func (s *serverAliases) add(alias string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		s.latest = map[string]string{}
	}
	s.latest[acl.AliasAccessor(alias)] = alias
}

func (s *serverAliases) has(alias string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return alias != "" && s.latest[acl.AliasAccessor(alias)] == alias
}

type subscriber struct {
	view.Subscriber
	gate    *Gate
	conn    net.Conn
	senders []*trust.Machine

	token   atomic.Pointer[standIn] // of the latest subscription, or nil if that has kept its secret; a mirror has one token for all
	renewed atomic.Bool             // the token has got a new secret during this session
}

// standIn is a token that replaces the secret of a subscription.
type standIn struct {
	accessor string // of the sender's DNS token, or "" for this server's
	secret   string
}

func (s *subscriber) Send(a view.Ask) error {
	if a.Stop || a.More {
		return s.Subscriber.Send(a)
	}
	branch, secret := s.gate.FromBranch(s.conn), ""
	switch {
	case branch && a.Secret == "":
		secret = s.use("")
	case branch, s.gate.misusesAlias(s.conn, a.Secret):
		a.Secret = acl.InvalidAlias
	default:
		for _, m := range s.senders {
			if _, own := trust.GenerationOf(m.Accessors.DNS, a.Secret); own {
				secret = s.use(m.Accessors.DNS)
			} else if acl.IsAlias(a.Secret) && acl.AliasAccessor(a.Secret) == m.Accessors.DNS {
				s.gate.subscribed.add(a.Secret)
			}
		}
	}
	if secret == "" && a.Secret != "" {
		s.token.Store(nil)
	}
	a.Secret = cmp.Or(secret, a.Secret)
	return s.Subscriber.Send(a)
}

// use returns the present secret of a standIn, or "" if this server lacks the token. It moves the earlier subscriptions to that secret.
func (s *subscriber) use(accessor string) string {
	now := &standIn{accessor: accessor, secret: s.gate.DNSToken()}
	if accessor != "" {
		if now.secret = s.gate.Tokens.StoredSecretOf(accessor); now.secret == "" {
			return ""
		}
	}
	if former := s.token.Swap(now); former != nil && former.secret != now.secret {
		s.renewed.Store(true)
		s.Renew(former.secret, now.secret)
	}
	return now.secret
}

var errRenewed = fault.Newf(fault.Unavailable, "the subscriber's DNS token has a new secret; the subscriber connects again")

// Next reports a refusal of this server's token as this server's failure, so that a branch keeps its names and tries another server. A
// refusal of the sender's token may concern a secret that has just ended. It then ends the session, and the next one gets the verdict.
func (s *subscriber) Next(beat bool) (view.Event, bool, time.Time, error) {
	if token := s.token.Load(); token != nil && beat {
		s.use(token.accessor)
	}
	e, ok, again, err := s.Subscriber.Next(beat)
	switch token := s.token.Load(); {
	case token == nil:
	case token.accessor == "":
		e = e.ForOtherToken()
	case e.RefusesToken():
		if s.use(token.accessor) == "" || s.renewed.Load() {
			return view.Event{}, false, time.Time{}, errRenewed
		}
	}
	return e, ok, again, err
}
