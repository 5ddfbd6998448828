package command

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/test/harness"
)

func TestCommandsDialLocalhostAtIPv4First(t *testing.T) {
	var dialed []string
	cfg := api.DefaultConfig()
	cfg.Address, cfg.Token = clientDefault, "given"
	cfg.Transport.DialContext = func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		return nil, syscall.ECONNREFUSED
	}
	client := harness.Good(new(App).New("consul test", "", "").WithClient(true).OpenWith(cfg))(t)
	if _, err := client.Status().Leader(); !slices.Equal(dialed, []string{local, "[::1]:8500"}) {
		t.Errorf("the command dialed %v and got %v, want 127.0.0.1 and then [::1]", dialed, err)
	}
}
