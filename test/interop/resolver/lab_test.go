//go:build interop

package resolver

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// serverAndClient starts a datacenter. The flags are for the client agent.
func serverAndClient(t *testing.T, flags ...string) (server, client *harness.Agent) {
	server, client = new(harness.Agent), new(harness.Agent)
	server.Start(t, "-server", "-bootstrap", "-node=server", "-data-dir=data")
	server.AwaitLeader(t)
	client.Start(t, append([]string{"-node=client", "-data-dir=data", "-retry-join=" + server.Addr}, flags...)...)
	client.AwaitLeader(t)
	return server, client
}

// named runs BIND at port 53 of an address.
func named(t *testing.T, addr, options, zones string) {
	harness.Need(t, "named")
	lab.Program{Path: "ip"}.Insist(t, "address", "replace", addr+"/32", "dev", "lo")
	conf := fmt.Sprintf(`options { directory %q; pid-file none; session-keyfile none; listen-on { %s; }; listen-on-v6 { none; };
		allow-recursion { any; }; notify no; dnssec-validation no; check-integrity no; %s }; controls { };
		%s`, t.TempDir(), addr, options, zones)
	lab.Program{Path: "named"}.Serve(t, "-g", "-n", "1", "-c", lab.File(t, "named.conf", conf))
}

func exchange(ctx context.Context, at string, m *dns.Msg) (*dns.Msg, error) {
	reply, _, err := (&dns.Client{Timeout: 15 * time.Second}).ExchangeContext(ctx, m, at)
	return reply, err
}

func ask(ctx context.Context, at, name string, qtype uint16) (*dns.Msg, error) {
	return exchange(ctx, at, new(dns.Msg).SetQuestion(dns.Fqdn(name), qtype).SetEdns0(4096, false))
}

// awaitAnswer waits until a server has records for a name.
func awaitAnswer(t *testing.T, at, name string, qtype uint16) {
	t.Helper()
	harness.Eventually(t, name+" at "+at, func(ctx context.Context) error {
		reply, err := ask(ctx, at, name, qtype)
		if err == nil && len(reply.Answer) == 0 {
			err = errors.New(reply.String())
		}
		return err
	})
}
