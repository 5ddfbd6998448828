//go:build linux

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/test/rig"
)

const (
	managementToken = "6f1e4c52-7a0b-4d1c-9c33-0d7e2b8a5f10"
	// aclLimit is the time limit within which all agents apply a granted or revoked
	// right.
	aclLimit = time.Second
	shop     = "shop"
	shopName = "shop.service.consul."
	shopAddr = "10.8.0.1"
)

// denyByDefault enables ACLs with the default policy "deny" on the agents. The token
// managementToken has all rights; it is also the default for requests without a token.
func denyByDefault(agents []*agent) {
	for _, a := range agents {
		a.configure(map[string]any{"primary_datacenter": "dc1", "acl": map[string]any{
			"enabled": true, "default_policy": "deny", "enable_token_replication": true,
			"tokens": map[string]any{
				"initial_management": managementToken, "default": managementToken, "agent": managementToken, "replication": managementToken,
			},
		}}, "acl")
	}
}

// aclToken is a token with the ID of its policy.
type aclToken struct{ AccessorID, SecretID, policy string }

const (
	seesShop = `service "shop" { policy = "read" } node_prefix "" { policy = "read" }`
	seesNone = `node_prefix "" { policy = "read" }`
)

// grant creates a token with its own policy.
func (a *agent) grant(rules string) aclToken {
	a.lab.t.Helper()
	ctx, name := a.lab.ctx, fmt.Sprintf("p%x", a.lab.rand.Uint64())
	var out aclToken
	var policy struct{ ID string }
	err := a.set(ctx, "/v1/acl/policy", map[string]any{"Name": name, "Rules": rules}, &policy)
	if err == nil {
		err = a.set(ctx, "/v1/acl/token", map[string]any{"Policies": []map[string]string{{"Name": name}}}, &out)
	}
	if err != nil {
		a.lab.t.Fatal(err)
	}
	out.policy = policy.ID
	return out
}

// set sends a PUT request with a JSON body and decodes the response.
func (a *agent) set(ctx context.Context, path string, body, into any) error {
	out, _, err := a.do(ctx, http.MethodPut, path, body)
	if err == nil {
		err = json.Unmarshal(out, into)
	}
	if err != nil {
		return fmt.Errorf("%s: PUT %s: %w", a.name, path, err)
	}
	return nil
}

// sees returns nil when a health query with the token returns want instances of the
// shop.
func (a *agent) sees(ctx context.Context, token string, want int) error {
	var list []any
	switch err := a.get(ctx, "/v1/health/service/"+shop+"?token="+token, &list); {
	case err != nil:
		return err
	case len(list) != want:
		return fmt.Errorf("%s shows %d instances", a.name, len(list))
	}
	return nil
}

// refuses returns nil when the agent rejects the token as unknown.
func (a *agent) refuses(ctx context.Context, token string) error {
	switch err := a.sees(ctx, token, 0); {
	case err == nil:
		return fmt.Errorf("%s still accepts the token", a.name)
	case !strings.Contains(err.Error(), "ACL not found"):
		return err
	}
	return nil
}

// forAll returns the first error of look among the agents, or nil.
func forAll(agents []*agent, look func(*agent) error) error {
	for _, a := range agents {
		if err := look(a); err != nil {
			return err
		}
	}
	return nil
}

// TestACLRevoked checks that a deleted token loses its rights on every agent within a
// second: blocking queries with it end, and names that were visible only with it
// disappear from DNS.
func TestACLRevoked(t *testing.T) {
	l := newLab(t, shape{servers: 3, clients: 2})
	denyByDefault(l.agents())
	for _, a := range l.agents() {
		a.start()
	}
	l.awaitFormed()
	if err := l.clients[0].place(l.ctx, "", shop, shopAddr); err != nil {
		t.Fatal(err)
	}
	var queries, names []time.Duration
	for range rounds(5, 30) {
		token := l.servers[l.rand.IntN(len(l.servers))].grant(seesShop)
		if _, err := await(l.ctx, longWait, func(ctx context.Context) error {
			return forAll(l.agents(), func(a *agent) error {
				if err := a.put(ctx, "/v1/agent/token/dns", map[string]string{"Token": token.SecretID}); err != nil {
					return err
				}
				return errors.Join(a.sees(ctx, token.SecretID, 1), a.answers(ctx, shopName, shopAddr))
			})
		}); err != nil {
			t.Fatal(err)
		}
		q, n := l.revoke(token)
		queries, names = append(queries, q...), append(names, n...)
	}
	judge(t, "token deleted: blocking queries end", queries, aclLimit, aclLimit)
	judge(t, "token deleted: its names disappear from DNS", names, aclLimit, aclLimit)
}

// revoke deletes a token with which all agents answer DNS and hold a blocking query. It
// returns how long each agent took to end the query and to remove the name.
func (l *lab) revoke(token aclToken) (queries, names []time.Duration) {
	l.t.Helper()
	type end struct {
		at  time.Time
		err error
	}
	ends := make([]end, len(l.agents()))
	var waiting sync.WaitGroup
	for i, a := range l.agents() {
		var index string
		_, head, err := a.do(l.ctx, http.MethodGet, "/v1/health/service/"+shop+"?token="+token.SecretID, nil)
		if err == nil {
			index = head.Get("X-Consul-Index")
		}
		if index == "" {
			l.t.Fatalf("%s: no index: %v", a.name, err)
		}
		waiting.Go(func() {
			_, _, err := a.do(l.ctx, http.MethodGet, "/v1/health/service/"+shop+"?wait=60s&index="+index+"&token="+token.SecretID, nil)
			ends[i] = end{time.Now(), err}
		})
	}
	pause(l.ctx, 200*time.Millisecond) // lets the queries reach the state in which they block
	at := l.agents()[l.rand.IntN(len(l.agents()))]
	begin := time.Now()
	if _, _, err := at.do(l.ctx, http.MethodDelete, "/v1/acl/token/"+token.AccessorID, nil); err != nil {
		l.t.Fatal(err)
	}
	var mu sync.Mutex
	for _, a := range l.agents() {
		waiting.Go(func() {
			_, err := await(l.ctx, longWait, func(ctx context.Context) error { return a.answers(ctx, shopName) })
			mu.Lock()
			defer mu.Unlock()
			names = append(names, time.Since(begin))
			if err != nil {
				l.t.Errorf("after its token was deleted: %v", err)
			}
		})
	}
	waiting.Wait()
	for i, e := range ends {
		if e.err == nil || !strings.Contains(e.err.Error(), "ACL not found") {
			l.t.Errorf("%s: a blocking query whose token was deleted ended with %v", l.agents()[i].name, e.err)
		}
		queries = append(queries, e.at.Sub(begin))
	}
	return queries, names
}

// TestACLReplicated checks that tokens and policies that change in the primary
// datacenter take effect in another one within a second, and that the other one applies
// its copies while it is cut off.
func TestACLReplicated(t *testing.T) {
	w := newWAN(t, oceanDelay, site{servers: 3}, site{servers: 3, clients: 1})
	denyByDefault(w.agents())
	w.run()
	primary, secondary := w.dcs[0], w.dcs[1].agents()
	at := func() *agent { return primary.servers[w.rand.IntN(len(primary.servers))] }
	if _, err := await(w.ctx, longWait, func(ctx context.Context) error {
		return errors.Join(secondary[0].place(ctx, "", shop, shopAddr), forAll(secondary, func(a *agent) error { return a.sees(ctx, managementToken, 1) }))
	}); err != nil {
		t.Fatal(err)
	}
	var given, changed, taken []time.Duration
	everywhere := func(what string, look func(context.Context, *agent) error) time.Duration {
		t.Helper()
		took, err := await(w.ctx, longWait, func(ctx context.Context) error {
			return forAll(secondary, func(a *agent) error { return look(ctx, a) })
		})
		if err != nil {
			t.Fatalf("%s: waiting for the agents of the secondary datacenter failed: %v", what, err)
		}
		return took
	}
	gone := aclToken{}
	for range rounds(5, 30) {
		token := at().grant(seesShop)
		given = append(given, everywhere("a new token", func(ctx context.Context, a *agent) error { return a.sees(ctx, token.SecretID, 1) }))
		if err := at().put(w.ctx, "/v1/acl/policy/"+token.policy, map[string]string{"Name": "changed-" + token.policy, "Rules": seesNone}); err != nil {
			t.Fatal(err)
		}
		changed = append(changed, everywhere("a changed policy", func(ctx context.Context, a *agent) error { return a.sees(ctx, token.SecretID, 0) }))
		if _, _, err := at().do(w.ctx, http.MethodDelete, "/v1/acl/token/"+token.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		taken = append(taken, everywhere("a deleted token", func(ctx context.Context, a *agent) error { return a.refuses(ctx, token.SecretID) }))
		gone = token
	}
	judge(t, "token created in the primary datacenter, valid in another one", given, aclLimit, aclLimit)
	judge(t, "policy changed in the primary datacenter, applied in another one", changed, aclLimit, aclLimit)
	judge(t, "token deleted in the primary datacenter, rejected in another one", taken, aclLimit, aclLimit)

	kept := at().grant(seesShop)
	everywhere("a token to keep", func(ctx context.Context, a *agent) error { return a.sees(ctx, kept.SecretID, 1) })
	pause(w.ctx, 2*aclLimit) // the token is replicated, and cached decisions of the primary have expired
	w.eachPair(func(a, b *rig.Host) { w.net.Cut(a, b) })
	n, bad := 0, []string{}
	for end := time.Now().Add(span(4*time.Second, time.Minute)); time.Now().Before(end); pause(w.ctx, 50*time.Millisecond) {
		for _, a := range secondary {
			n++
			if err := a.sees(w.ctx, kept.SecretID, 1); err != nil {
				bad = append(bad, err.Error())
			}
		}
	}
	figures(t, "primary datacenter cut off, queries with a valid token", nil, "asked=%d wrong=%d", n, len(bad))
	if len(bad) > 0 {
		t.Errorf("while the primary datacenter was cut off, %d of %d queries failed:\n  %s", len(bad), n, strings.Join(bad[:min(len(bad), maxBad)], "\n  "))
	}
	if err := forAll(secondary, func(a *agent) error {
		if a.sees(w.ctx, gone.SecretID, 1) == nil {
			return fmt.Errorf("%s accepts a deleted token", a.name)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
	w.net.HealAll()
	if _, _, err := at().do(w.ctx, http.MethodDelete, "/v1/acl/token/"+kept.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	took := everywhere("a deleted token, after the link is restored", func(ctx context.Context, a *agent) error { return a.refuses(ctx, kept.SecretID) })
	figures(t, "link restored: token deleted in the primary datacenter, rejected in the other one", []time.Duration{took}, "")
}
