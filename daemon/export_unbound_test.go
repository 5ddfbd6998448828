package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"

	"consul.internal/dnsserver"
	"consul.internal/httpapi"
)

// Unbound returns the DNS and HTTP servers of an open agent whose ports are disabled. They are wired
// as usual and have no sockets, because fake time stands still while a goroutine waits for one.
func (d *Daemon) Unbound(ctx context.Context) (dnsserver.Direct, http.Handler, error) {
	// The address is in use, so openDNS builds the server and then fails to bind it.
	var lc net.ListenConfig
	taken, err := lc.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return dnsserver.Direct{}, nil, err
	}
	defer taken.Close()
	d.settings.DNS.Addrs = []string{taken.Addr().String()}
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	d.onClose("DNS helpers", func() error { cancel(); return nil })
	if err := d.openDNS(life); !errors.Is(err, syscall.EADDRINUSE) {
		return dnsserver.Direct{}, nil, fmt.Errorf("openDNS returned %v for an address that is in use", err)
	}
	d.onClose("DNS server", d.dns.Close)
	api, err := httpapi.New(d.settings.HTTP, d.httpDeps())
	if err != nil {
		return dnsserver.Direct{}, nil, err
	}
	return dnsserver.NewDirect(d.dns), api.Handler(), nil
}
