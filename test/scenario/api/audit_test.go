package api_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

func TestUpdateReachesTheAuditLog(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.json")
		cluster, n := lab.StartServer(t, "-hcl", fmt.Sprintf(`audit { enabled = true sink "s" {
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
		if r, _, err := c.ExchangeWithConn(m, &dns.Conn{Conn: n.Dial("127.0.0.1:8600")}); err != nil || r.Rcode != dns.RcodeSuccess {
			t.Fatalf("got %v, %v", r, err)
		}
		cluster.Eventually(lab.Freshness, "the line in the audit log", func() error {
			text, _ := os.ReadFile(path) // empty on error
			return lab.Unless(bytes.Contains(text, []byte(`"tsig_key":"dhcp"`)), "got %q, want the key dhcp", text)
		})
	})
}
