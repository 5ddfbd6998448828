package acl

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/acl/idtoken"
	"consul.internal/cmd/consul/command"
	"github.com/hashicorp/consul/api"
)

// loginInBrowser waits on a loopback address until the provider sends the browser back.
func loginInBrowser(c *command.Command, client *api.Client, login *api.ACLLoginParams, address string) (*api.ACLToken, error) {
	if host, _, err := net.SplitHostPort(address); err != nil || !idtoken.IsLoopback(host) {
		return nil, fmt.Errorf("-oidc-callback-listen-addr is %q: give a port on loopback, such as localhost:8550", address)
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("could not listen for the browser: %w: end the other program, or use -oidc-callback-listen-addr", err)
	}
	defer listener.Close()
	begin := &api.ACLOIDCAuthURLParams{
		AuthMethod: login.AuthMethod, Meta: login.Meta, RedirectURI: "http://" + address + acl.CallbackPath, ClientNonce: rand.Text(),
	}
	var begun struct{ Issuer acl.Issuer }
	authURL, _, err := client.ACL().OIDCAuthURL(begin, c.Write().WithContext(command.WithReply(context.Background(), &begun)))
	if command.HTTPStatus(err) == http.StatusNotFound {
		return nil, command.ErrNoRoute
	}
	if err = cmp.Or(err, idtoken.RequireSecure("the provider's address", authURL)); err != nil {
		return nil, err
	}
	c.Fail("Log in at this address. The command waits for %v.\n\n    %s\n", acl.LoginTime, authURL)
	openBrowser(authURL)
	parsed, _ := url.Parse(authURL) // RequireSecure has parsed it
	q, err := awaitBrowser(listener, parsed.Query().Get("state"))
	if err != nil {
		return nil, err
	}
	if q.Has("error") {
		return nil, begun.Issuer.Refusal(q)
	}
	finish := &api.ACLOIDCCallbackParams{AuthMethod: begin.AuthMethod, ClientNonce: begin.ClientNonce, State: q.Get("state"), Code: q.Get("code")}
	ctx := command.WithParameters(context.Background(), url.Values{"iss": {q.Get("iss")}})
	t, _, err := client.ACL().OIDCCallback(finish, c.Write().WithContext(ctx))
	return t, err
}

// awaitBrowser returns the parameters of the first request with the given state. Other requests do not end the wait.
func awaitBrowser(listener net.Listener, state string) (url.Values, error) {
	const requestTime = 2 * time.Second
	returned, mux := make(chan url.Values, 1), http.NewServeMux()
	mux.HandleFunc("GET "+acl.CallbackPath, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if subtle.ConstantTimeCompare([]byte(r.URL.Query().Get("state")), []byte(state)) != 1 {
			http.Error(w, "This is not the login that the command waits for. Open the address that it has printed.", http.StatusForbidden)
			return
		}
		_, _ = io.WriteString(w, "You can close this page. The terminal shows the result.\n") // the login does not depend on it
		select {
		case returned <- r.URL.Query():
		default:
		}
	})
	server := &http.Server{Handler: mux, ReadTimeout: requestTime, WriteTimeout: requestTime}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer func() { _ = server.Shutdown(context.Background()) }() // the timeouts end all requests
	wg.Go(func() { _ = server.Serve(listener) })                 // it ends with an error in any case
	select {
	case q := <-returned:
		return q, nil
	case <-time.After(acl.LoginTime):
		return nil, errors.New("the browser has not returned in time: run the command again")
	}
}

// openBrowser tries the desktop's browser, which may outlive the command. The user can also open the printed address.
func openBrowser(address string) {
	cmd := exec.Command("xdg-open", address)
	if runtime.GOOS == "darwin" {
		cmd = exec.Command("open", address)
	} else if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") == "" {
		return
	}
	if cmd.Start() == nil {
		_ = cmd.Process.Release() // the command ends soon in any case
	}
}
