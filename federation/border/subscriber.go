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
		return &subscriber{Subscriber: s, gate: g, conn: c, accessor: g.sendersToken(c)}, nil
	}
}

// sendersToken returns the accessor ID of the DNS token of the server that has opened c. It is "" unless that is a recorded server of another
// datacenter, which is no branch.
func (g *Gate) sendersToken(c net.Conn) string {
	if m := g.Sender(c); m != nil && m.HoldsRoot() && m.Site != g.Site {
		return m.Accessors.DNS
	}
	return ""
}

// serverAliases has the aliases with which the hub's servers subscribe at this branch, for their own DNS tokens. The hub takes the
// branch's word for these. Other aliases, such as the Token of a prepared query, must have a valid MAC.
type serverAliases struct {
	mu        sync.Mutex
	bySession map[*subscriber]string
}

// set records the alias of a session, or with "" that the session has ended. Send may still run after Close.
func (s *serverAliases) set(session *subscriber, alias string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if session.ended = session.ended || alias == ""; session.ended {
		delete(s.bySession, session)
		return
	}
	if s.bySession == nil {
		s.bySession = map[*subscriber]string{}
	}
	s.bySession[session] = alias
}

func (s *serverAliases) has(alias string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(s.bySession)), alias)
}

type subscriber struct {
	view.Subscriber
	gate     *Gate
	conn     net.Conn
	accessor string // Gate.sendersToken
	ended    bool   // guarded by serverAliases.mu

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
	case s.accessor == "":
	case acl.IsAlias(a.Secret) && acl.AliasAccessor(a.Secret) == s.accessor:
		s.gate.subscribed.set(s, a.Secret)
	default:
		if _, own := trust.GenerationOf(s.accessor, a.Secret); own {
			secret = s.use(s.accessor)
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

func (s *subscriber) Close() error {
	s.gate.subscribed.set(s, "")
	return s.Subscriber.Close()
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
