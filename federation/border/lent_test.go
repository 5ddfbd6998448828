package border

import (
	"context"
	"errors"
	"net"
	"reflect"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/test/harness"
	"consul.internal/view"
)

// repeating is a session that always has the same event to send.
type repeating struct {
	view.Subscriber
	event view.Event
}

func (repeating) Send(view.Ask) error { return nil }
func (repeating) Close() error        { return nil }

func (r repeating) Next(bool) (view.Event, bool, time.Time, error) {
	return r.event, true, time.Time{}, nil
}

func TestRefusalOfLentTokenInSession(t *testing.T) {
	web := view.ServiceSubject("web")
	end := func(how, refused string) view.Event {
		return view.Event{Subject: web, Seq: 7, End: how, Refused: refused}
	}
	full := func(state view.FullState) view.Event { return view.Event{Seq: 7, Full: &view.Progress{State: state}} }
	refused, unserved := end(view.EndDenied, view.RefusedToken), end(view.EndUnavailable, view.RefusedOther)
	for name, c := range map[string]struct {
		secret     string
		sent, want view.Event
	}{
		"the hub's token is refused":         {"", refused, unserved},
		"a relay refuses the hub's token":    {"", end(view.EndDenied, view.RefusedOther), unserved},
		"the hub's full copy is refused":     {"", full(view.FullToken), full(view.FullWaiting)},
		"the hub has no full copy":           {"", full(view.FullNoRelay), full(view.FullNoRelay)},
		"the subject may not be read":        {"", end(view.EndDenied, ""), end(view.EndDenied, "")},
		"the branch's own token is rejected": {acl.InvalidAlias, refused, refused},
	} {
		s, err := hub().Subscribe(func(context.Context, push.Request, func()) (view.Subscriber, error) {
			return repeating{event: c.sent}, nil
		})(t.Context(), push.Request{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range []view.Ask{{Subject: web, Secret: c.secret}, {Stop: true}, {More: true}} {
			if err := s.Send(a); err != nil {
				t.Fatal(err)
			}
		}
		if got, _, _, _ := s.Next(false); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// lender lets every caller borrow. own is the result of checking the server's token.
type lender struct {
	globalTokens
	own error
}

func (lender) MayBorrow(context.Context, string, string) bool          { return true }
func (l lender) RequireAllNames(context.Context, string, string) error { return l.own }

func TestRefusalOfLentTokenInCall(t *testing.T) {
	// While the server's token is valid here and there, the refusal concerns the token of the query.
	for _, c := range []struct{ here, there, want error }{
		{nil, nil, fault.Denied}, {acl.ErrNoToken(), nil, fault.Unavailable}, {nil, acl.ErrNoToken(), fault.Unavailable},
	} {
		refusing := callerFunc(func(_ context.Context, operation string, _, _ any) error {
			if operation == rpc.QueryExecute.Name {
				return acl.ErrNoToken()
			}
			return c.there
		})
		g := hub()
		g.Tokens = lender{own: c.here}
		for from, caller := range map[string]rpc.Caller{"a branch": g.Caller(refusing), "a machine": g.To("ams", refusing)} {
			if _, err := rpc.Call(t.Context(), caller, rpc.QueryExecute, new(rpc.QueryExecuteRequest)); fault.Of(err) != c.want {
				t.Errorf("with %v here and %v there for the server's token, %s gets %v, want the kind %v", c.here, c.there, from, err, c.want)
			}
		}
	}
}

// lagging knows no token. missed says whether that may be because the server lags behind its leader.
type lagging struct {
	globalTokens
	missed bool
}

func (l lagging) MayHaveMissed(string) bool { return l.missed }

// TestLaggingServerPassesOnNoRefusal checks the calls of a machine whose local token the server cannot recognize yet. The remote
// datacenter refuses that token, and the machine would drop its cached result.
func TestLaggingServerPassesOnNoRefusal(t *testing.T) {
	for _, c := range []struct {
		missed       bool
		remote, want error
	}{
		{true, acl.ErrNoToken(), fault.NoLeader},
		{false, acl.ErrNoToken(), fault.Denied},
		{true, nil, nil}, // a global token works without a copy
	} {
		g := hub()
		g.Tokens = lagging{missed: c.missed}
		remote := callerFunc(func(context.Context, string, any, any) error { return c.remote })
		if _, err := rpc.Call(t.Context(), g.To("ams", remote), rpc.QueryExecute, new(rpc.QueryExecuteRequest)); !errors.Is(err, c.want) {
			t.Errorf("the server lags: %t, and the remote datacenter says %v: got %v, want %v", c.missed, c.remote, err, c.want)
		}
	}
}

// renewing has the DNS token of one server, and records the secrets of a session.
type renewing struct {
	globalTokens
	repeating
	accessor, secret string
	subscribed       string
}

func (r *renewing) StoredSecretOf(accessor string) string {
	return map[string]string{r.accessor: r.secret}[accessor]
}

func (r *renewing) Send(a view.Ask) error {
	r.subscribed = a.Secret
	return nil
}

func (r *renewing) Renew(from, to string) {
	if r.subscribed == from {
		r.subscribed = to
	}
}

func TestServerNeedsNoPresentSecret(t *testing.T) {
	fra, ams := trust.Site{ID: "1", Datacenter: "fra"}, trust.Site{ID: "2", Datacenter: "ams"}
	machine := func(site trust.Site, server bool) *trust.Machine {
		return &trust.Machine{Site: site, Server: server, Accessors: trust.Tokens{DNS: "own"}}
	}
	former, other, unrecorded := trust.NewTokenSecret("own", 1), trust.NewTokenSecret("other", 1), trust.NewTokenSecret("", 1)
	for name, c := range map[string]struct {
		sender     *trust.Machine
		sent, want string
	}{
		"a server":                       {machine(ams, true), former, "present"},
		"a server with another token":    {machine(ams, true), other, other},
		"an unknown sender":              {nil, former, former},
		"a server without a record":      {&trust.Machine{Site: ams, Server: true}, unrecorded, unrecorded},
		"a client agent":                 {machine(ams, false), former, former},
		"a server of the own datacenter": {machine(fra, true), former, former},
	} {
		r := &renewing{accessor: "own", secret: "present"}
		g := hub()
		g.Site, g.Tokens = fra, r
		g.Linked, g.Sender = func(net.Conn) string { return "" }, func(net.Conn) *trust.Machine { return c.sender }
		s := harness.Good(g.Subscribe(func(context.Context, push.Request, func()) (view.Subscriber, error) {
			return r, nil
		})(t.Context(), push.Request{}, nil))(t)
		harness.Must(t, s.Send(view.Ask{Secret: c.sent}))
		if r.subscribed != c.want {
			t.Errorf("%s has subscribed with %q, want %q", name, r.subscribed, c.want)
		}
		if c.want != "present" {
			continue
		}
		r.event = view.Event{End: view.EndDenied, Refused: view.RefusedToken}
		if e, _, _, err := s.Next(false); err != nil || !e.RefusesToken() {
			t.Errorf("%s gets %+v and %v for a blocked token, want the refusal", name, e, err)
		}
		r.secret = "next"
		if e, _, _, err := s.Next(false); !errors.Is(err, errRenewed) || r.subscribed != "next" {
			t.Errorf("%s gets %+v and %v when its secret ends, and has %q; want a new session", name, e, err, r.subscribed)
		}
	}
}

// TestAliasOfFormerSecret checks that an alias outlasts its secret only if a server of the hub has subscribed with it, for its DNS token.
func TestAliasOfFormerSecret(t *testing.T) {
	hubGate, branchGate := hub(), hub()
	shop := &trust.Machine{Server: true, Site: trust.Site{ID: "1", Datacenter: "shop", Branch: true}}
	server := &trust.Machine{Server: true, Site: hubGate.Site, Accessors: trust.Tokens{DNS: "dns", Replication: "other"}}
	ledger := trust.Of(shop, server)
	branchGate.Sender = func(net.Conn) *trust.Machine { return server }
	hubGate.Ledger, branchGate.Ledger = func() *trust.Ledger { return ledger }, func() *trust.Ledger { return ledger }
	branchGate.Site, branchGate.Linked = shop.Site, func(net.Conn) string { return "fra" }
	session := harness.Good(branchGate.Subscribe(func(context.Context, push.Request, func()) (view.Subscriber, error) {
		return repeating{}, nil
	})(rpc.WithConn(t.Context(), new(net.TCPConn)), push.Request{}, nil))(t)
	dns, other := acl.Alias("dns", "former", "1"), acl.Alias("other", "former", "1")
	harness.Must(t, errors.Join(session.Send(view.Ask{Secret: dns}), session.Send(view.Ask{Secret: other})))
	for alias, want := range map[string]string{dns: "present", other: "", acl.Alias("dns", "guessed", "1"): ""} {
		hubGate.Tokens = &renewing{accessor: acl.AliasAccessor(alias), secret: "present"}
		toHub := branchGate.To("fra", callerFunc(func(_ context.Context, _ string, in, _ any) error {
			if got := hubGate.secretOfServer(in.(*rpc.ACLResolveRequest)); got != want {
				t.Errorf("%s resolves to %q, want %q", alias, got, want)
			}
			return nil
		}))
		harness.Good(rpc.Call(t.Context(), toHub, rpc.ACLResolve, &rpc.ACLResolveRequest{Token: alias, OfServer: true}))(t)
	}
	if harness.Must(t, session.Close(), session.Send(view.Ask{Secret: dns})); branchGate.subscribed.has(dns) {
		t.Error("the branch vouches for the alias after its session")
	}
}
