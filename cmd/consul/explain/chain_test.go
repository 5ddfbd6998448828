package explain

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

// The forwarded zones of the tests have these servers. Nothing answers at deadServer.
const adServer, deadServer = "10.9.0.1:53", "10.9.0.9:53"

func forwardedZones(t *testing.T) []*dnszone.Zone {
	to := func(server string) dnszone.Settings {
		return dnszone.Settings{Forward: dnszone.Forward{Servers: []string{server}}}
	}
	return []*dnszone.Zone{zones.New(t, "ad.test", to(adServer)), zones.New(t, "dead.test", to(deadServer))}
}

// dialAD returns a dialer that reaches only adServer, which has a CNAME record for each name.
func dialAD(t *testing.T) func(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	targets := map[string]string{"tozone.ad.test.": "a.corp.example.", "todb.ad.test.": "db.service.consul."}
	started, done := make(chan struct{}), make(chan error)
	server := &dns.Server{PacketConn: c, NotifyStartedFunc: func() { close(started) }, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		r, name := new(dns.Msg).SetReply(m), m.Question[0].Name
		header := dns.RR_Header{Name: name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: 60}
		r.Authoritative, r.Answer = true, []dns.RR{&dns.CNAME{Hdr: header, Target: targets[strings.ToLower(name)]}}
		_ = w.WriteMsg(r)
	})}
	go func() { done <- server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() {
		_ = server.Shutdown()
		<-done
	})
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != adServer {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, c.LocalAddr().String())
	}
}

func TestChains(t *testing.T) {
	const all, corp, operator = `dns_zone "" { policy = "read" }`, `dns_zone "corp.example" { policy = "read" }`, `operator = "read"`
	for _, tt := range []struct {
		rules              rights
		name, want, absent string
	}{
		{all, "tozone.ad.test", "tozone.ad.test. A forwarded zone ad.test " + adServer + " miss", "token"},
		{all, "tozone.ad.test", "a.corp.example. A writable zone corp.example - - NOERROR", "token"},
		{corp, "tozone.ad.test", "IN A 10.0.0.7", adServer},
		{operator, "tozone.ad.test", adServer, "corp.example"},
		{operator, "tozone.ad.test", "The answer is left out", "10.0.0.7"},
		{all, "todb.ad.test", "The answer is left out", "db.service"},
		{all + ` service "db" { policy = "read" }`, "todb.ad.test", "db.service.consul. A catalog", "token"},
		{operator, "x.dead.test", "No answer for x.dead.test.: " + deadServer, "token"},
		{corp, "x.dead.test", "your token needs dns_zone:read for it, or operator:read", "10.9.0.9"},
	} {
		out, _ := run(agent(t, tt.rules), "", tt.name)
		if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, tt.want) || strings.Contains(text, tt.absent) {
			t.Errorf("%s with %s: want %q and not %q in:\n%s", tt.name, tt.rules, tt.want, tt.absent, out)
		}
	}
}
