package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/test/provider"
)

// This file has a person who logs in at an OpenID provider. Whatever fails meanwhile, one login gives at most one token.

const loginRedirect = "http://localhost:8550" + acl.CallbackPath

func (w *world) startLogins(ctx context.Context, wg *sync.WaitGroup) {
	p, stop := provider.Start(w.t, w.net)
	wg.Go(func() {
		<-ctx.Done()
		stop()
	})
	var finished []object
	w.repeat(ctx, wg, w.generator(loginStream, 0), 4*time.Second, func(r *rand.Rand) {
		if w.paused.Load() {
			return
		}
		post := func(route string, body object) []byte {
			return w.try(ctx, pick(r, w.all(0)), http.MethodPost, "/v1/acl/oidc/"+route, body)
		}
		if len(finished) > 0 && post("callback", pick(r, finished)) != nil {
			w.fail(Failure{Logins, "a login that was used has given a second token"})
		}
		var begun struct{ AuthURL string }
		if json.Unmarshal(post("auth-url", object{"AuthMethod": "company", "RedirectURI": loginRedirect, "ClientNonce": "n"}), &begun) != nil {
			w.offerLogin(ctx, pick(r, w.all(0)), p)
			return
		}
		q, _ := p.Authorize(begun.AuthURL, nil)
		w.rest(ctx, between(r, time.Millisecond, 2*time.Second))
		var t acl.Token
		body := object{"AuthMethod": "company", "State": q.Get("state"), "Code": q.Get("code"), "ClientNonce": "n"}
		if json.Unmarshal(post("callback", body), &t) != nil {
			return
		}
		w.count(&w.counts.Commands, "login -type=oidc")
		if finished = append(finished, body); t.Name != provider.Person || t.ExpirationTime == nil {
			w.fail(Failure{Logins, fmt.Sprintf("a login has given the token %+v, which lacks the person's name or an end", t)})
		}
	})
}

// offerLogin writes the auth method, which a datacenter lacks at first and after it has lost its data.
func (w *world) offerLogin(ctx context.Context, m *machine, p *provider.Provider) {
	w.try(ctx, m, http.MethodPut, "/v1/acl/auth-method", object{"Name": "company", "Type": acl.MethodOIDC, "Config": p.Config(loginRedirect)})
	w.try(ctx, m, http.MethodPut, "/v1/acl/binding-rule", object{"AuthMethod": "company", "BindType": acl.BindService, "BindName": "person"})
}
