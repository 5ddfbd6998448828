//go:build !portable

package setup

import (
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/configs"
	"consul.internal/test/harness"
)

// TestConfiguredTokenAwaitsTheAccept checks that the token from the agent's files stays back while it is unknown who listens.
func TestConfiguredTokenAwaitsTheAccept(t *testing.T) {
	t.Setenv(api.HTTPAddrEnvName, "")
	l := harness.Good(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	var settings configs.Settings
	settings.Addresses.HTTP, settings.ACL.Tokens.Agent = []netip.AddrPort{netip.MustParseAddrPort(l.Addr().String())}, "agent"
	client := harness.Good(newSetup(new(command.App).New("consul test", "", "")).client(&settings))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err := client.Status().LeaderWithQueryOptions(new(api.QueryOptions).WithContext(ctx))

	c := harness.Good(l.Accept())(t)
	defer c.Close()
	harness.Must(t, c.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if sent, _ := io.ReadAll(c); len(sent) > 0 {
		t.Errorf("the command sent %q before anybody accepted it, and got %v; want nothing sent", sent, err)
	}
}
