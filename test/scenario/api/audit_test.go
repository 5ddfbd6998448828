package api_test

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

func TestUpdateReachesTheAuditLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.json")
	n, _ := lab.LaunchWithFile(t, "", fmt.Sprintf(`audit { enabled = true sink "s" {
		type = "file" format = "json" delivery_guarantee = "best-effort" path = %q rotate_duration = "24h" } }`, path), "-dev")
	var key dnszone.TSIGKey
	if _, err := n.Client.Raw().Write("/v1/dns/zones/z", struct{}{}, nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Client.Raw().Write("/v1/dns/keys/dhcp", map[string]string{"Zone": "z"}, &key, nil); err != nil {
		t.Fatal(err)
	}
	m := zones.Update(t, "z.", "add a.z. 5 A 10.0.0.1").SetTsig("dhcp.", dns.HmacSHA256, 300, time.Now().Unix())
	c := dns.Client{Net: "tcp", Timeout: time.Minute, TsigSecret: map[string]string{"dhcp.": key.Secret}}
	if r, _, err := c.ExchangeContext(t.Context(), m, net.JoinHostPort(n.Addr, "8600")); err != nil || r.Rcode != dns.RcodeSuccess {
		t.Fatalf("got %v, %v", r, err)
	}
	harness.Await(t, "the line in the audit log", func() bool {
		text, _ := os.ReadFile(path) // empty on error
		return bytes.Contains(text, []byte(`"tsig_key":"dhcp"`))
	})
}
