package identity

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
)

const (
	// dialTimeout bounds the connection to one server, for an agent that keeps trying.
	dialTimeout = 3 * time.Second
	// firstDialTimeout applies to a new machine instead, which knows nothing of the path yet. It allows for two lost packets on a far
	// path, and for a full queue in both directions.
	firstDialTimeout = 5 * time.Second
)

// Dial connects to a server port.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

// exchange makes an exchange with the server at addr; see enroll.Exchange.
func (dial Dial) exchange(ctx context.Context, addr string, id *trust.Identity,
	offer func([]*x509.Certificate) (*enroll.Offer, error)) (*enroll.Answer, error) {
	return dial.exchangeWithin(ctx, dialTimeout, addr, id, offer)
}

// exchangeWithin is like exchange, with another limit for the dial.
func (dial Dial) exchangeWithin(ctx context.Context, limit time.Duration, addr string, id *trust.Identity,
	offer func([]*x509.Certificate) (*enroll.Offer, error)) (*enroll.Answer, error) {
	own, err := id.Certificate()
	if err != nil {
		return nil, err
	}
	soon, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := dial(soon, addr)
	if err != nil {
		return nil, fault.Newf(fault.NoRoute, "server %s cannot be reached: %v", addr, err)
	}
	out, err := enroll.Exchange(ctx, c, own, offer)
	if err != nil {
		return nil, fmt.Errorf("server %s: %w", addr, err)
	}
	return out, nil
}

// moreTelling returns the more informative error. A refusal ranks highest, then a server's answer, then a failure to connect.
// old may be nil.
func moreTelling(old, next error) error {
	if old == nil || errors.Is(old, fault.NoRoute) || errors.Is(next, fault.Denied) || (isObstacle(next) && !errors.Is(old, fault.Denied)) {
		return next
	}
	return old
}

// Application is a new machine's request to enrol.
type Application struct {
	Code *trust.Code
	Name string
	// Key comes from trust.NewKey. Save it before the first attempt, because only the same key can repeat an interrupted enrolment.
	Key []byte
	// LAN holds the gossip keys of an existing datacenter, if the machine is the first server of that datacenter to enrol.
	LAN []string
}

// EnrolResult is the result of an enrolment.
type EnrolResult struct {
	Identity *trust.Identity
	Primary  string
	// FoundsSite is set for the first server of a site. Join lists addresses in the WAN pool if it is set, and in the LAN pool otherwise.
	FoundsSite bool
	Join       []string
	Hubs       []string // for federation.link of a branch's server
}

// Enrol tries each server of the invitation once. An error of the kind fault.Denied, fault.Invalid or fault.Conflict is a final
// refusal. After any other error the servers may have recorded the machine, and the call can be repeated.
func Enrol(ctx context.Context, dial Dial, a Application) (*EnrolResult, error) {
	id := &trust.Identity{Key: a.Key}
	var failure error
	for _, addr := range a.Code.Servers {
		out, err := dial.exchangeWithin(ctx, firstDialTimeout, addr, id, func(chain []*x509.Certificate) (*enroll.Offer, error) {
			if m := trust.Certified(chain, a.Code.Root); m == nil || !m.Server || m.Site.Datacenter != a.Code.Datacenter {
				return nil, errOtherServer
			}
			return &enroll.Offer{Secret: a.Code.Secret, Name: a.Name, Seed: id.Seed(), Clock: time.Now().Unix(), Fetches: true}, nil
		})
		if err == nil {
			return a.complete(id, out), nil
		}
		if IsRefusal(err) {
			return nil, err
		}
		failure = moreTelling(failure, err)
	}
	return nil, failure
}

// IsRefusal reports whether an error of Enrol is final.
func IsRefusal(err error) bool {
	kind := fault.Of(err)
	return kind == fault.Denied || kind == fault.Invalid || kind == fault.Conflict
}

var errOtherServer = errors.New("it is not a server that the invitation names, so the secret was not sent: " +
	"the invitation is from another cluster, or something intercepts the connection")

func (a Application) complete(id *trust.Identity, out *enroll.Answer) *EnrolResult {
	site := out.Machine.Site
	id.Self, id.Chain, id.Ledger = out.Machine, out.Chain, out.Ledger
	id.TakeSecrets(out.Secrets)
	id.Contacts = map[string][]string{a.Code.Datacenter: a.Code.Servers}
	maps.Copy(id.Contacts, out.HubContacts)
	e := &EnrolResult{Identity: id, Primary: out.Primary, FoundsSite: site.Datacenter != a.Code.Datacenter, Join: out.Gossip, Hubs: out.Hubs}
	if !e.FoundsSite {
		return e
	}
	lan, wan := id.Ledger.Exposures(site)
	id.Ledger.LAN, id.NewSite = trust.NewKeyring(a.LAN, lan), len(a.LAN) == 0
	if len(e.Join) == 0 { // the servers are behind a forwarded port
		e.Hubs = a.Code.Servers
	}
	if site.Branch {
		id.Ledger.WAN, e.Hubs = trust.NewKeyring(nil, wan), a.Code.Servers
	}
	return e
}
