//go:build !portable

package command

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"golang.org/x/sys/unix"

	"consul.internal/test/harness"
)

// savedTokenTransport returns the transport that a command uses for root's saved token.
func savedTokenTransport(t *testing.T, identityDir string) *http.Transport {
	t.Helper()
	cfg := &api.Config{Address: local, Transport: &http.Transport{DialContext: new(net.Dialer).DialContext}}
	new(Command).useSavedToken(cfg, harness.Write(t, filepath.Join(t.TempDir(), "token"), "saved"), identityDir)
	t.Cleanup(cfg.Transport.CloseIdleConnections)
	return cfg.Transport
}

// receiveAs accepts one connection as a user, and returns its first bytes. Root owns the listener, so only the accepted socket tells the
// users apart.
func receiveAs(l net.Listener, uid int) string {
	runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
	if err := unix.Setfsuid(uid); err != nil {
		return err.Error()
	}
	c, err := l.Accept()
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	text, _ := io.ReadAll(io.LimitReader(c, 3))
	return string(text)
}

func TestSavedTokenGoesOnlyToTheAgentsUser(t *testing.T) {
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "acting as other users needs root")
	}
	const agent, stranger = 4242, 4243
	owned := t.TempDir()
	harness.Must(t, os.Chown(owned, agent, agent))
	for _, c := range []struct {
		identityDir string
		uid         int
		want        string
	}{{owned, 0, "GET"}, {owned, agent, "GET"}, {owned, stranger, ""}, {filepath.Join(owned, "missing"), stranger, ""}} {
		l := harness.Good(net.Listen("tcp", "127.0.0.1:0"))(t)
		var wg sync.WaitGroup
		var got string
		wg.Go(func() { got = receiveAs(l, c.uid) })
		_, err := (&http.Client{Transport: savedTokenTransport(t, c.identityDir)}).Get("http://" + l.Addr().String())
		wg.Wait()
		harness.Must(t, l.Close())
		if got != c.want || (c.want == "" && !strings.Contains(err.Error(), "belongs to user 4243")) {
			t.Errorf("with %s, user %d received %q and the request returned %v, want %q", c.identityDir, c.uid, got, err, c.want)
		}
	}
}

func TestSavedTokenGoesToTheCommandsUser(t *testing.T) {
	agent := httptest.NewServer(http.NotFoundHandler())
	defer agent.Close()
	resp := harness.Good((&http.Client{Transport: savedTokenTransport(t, t.TempDir())}).Get(agent.URL))(t)
	harness.Must(t, resp.Body.Close())
}

// TestSavedTokenAwaitsTheAccept uses a listener that never accepts. The kernel reports UID 0 for the sockets in its queue.
func TestSavedTokenAwaitsTheAccept(t *testing.T) {
	l := harness.Good(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := savedTokenTransport(t, t.TempDir()).DialContext(ctx, "tcp", l.Addr().String()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("dialing a listener that does not accept returned %v, want a timeout", err)
	}
}
