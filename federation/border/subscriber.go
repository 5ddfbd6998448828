package border

import (
	"cmp"
	"context"
	"net"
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
// enrolled server gets its own DNS token, under the secret that this server knows. A new root replaces both secrets, and the two ends
// learn that at different times, so the session must not depend on their agreement.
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
func (g *Gate) senders(c net.Conn) (servers []*trust.Machine) {
	if datacenter := g.Linked(c); datacenter != "" {
		l := g.Ledger()
		for _, m := range l.Servers {
			if m.Site.Datacenter == datacenter && m.HoldsRoot() && !l.IsRevoked(m) {
				servers = append(servers, m)
			}
		}
	} else if m := g.Dialer(c); m != nil && m.HoldsRoot() && m.Site != g.Site {
		servers = append(servers, m)
	}
	return servers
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
		if now.secret = s.gate.Tokens.SecretOf(accessor); now.secret == "" {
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
	token := s.token.Load()
	if token != nil && beat {
		s.use(token.accessor)
	}
	e, ok, again, err := s.Subscriber.Next(beat)
	switch {
	case token == nil:
	case token.accessor == "":
		e = e.ForOtherToken()
	case e.RefusesToken():
		if s.use(token.accessor); s.renewed.Load() {
			return view.Event{}, false, time.Time{}, errRenewed
		}
	}
	return e, ok, again, err
}
