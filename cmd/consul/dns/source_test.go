package dns

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

const testSecret = "c2VjcmV0IHNlY3JldCBzZWNyZXQ="

// primary starts a primary that needs the key xfer, and returns the option that names it.
func (s *session) primary(apex string, serial uint32, lines ...string) (*zones.Primary, string) {
	l, err := net.Listen("tcp", s.Addr+":0")
	if err != nil {
		s.t.Fatal(err)
	}
	p := zones.NewPrimary(s.t, apex, &dnszone.TSIGKey{Name: "xfer.", Algorithm: "hmac-sha256", Secret: testSecret}, serial, lines...)
	p.Serve(l)
	return p, "-primary=" + l.Addr().String()
}

func (s *session) keyFile(secret string) string {
	return " -key-file=" + s.file(fmt.Sprintf("\ufeffkey \"xfer\" {\r\n\talgorithm hmac-sha256;\r\n\tsecret %q;\r\n};\r\n", secret))
}

func TestSecondaryZone(t *testing.T) {
	s := startSession(t)
	p, primary := s.primary("corp.example.", 7, "a A 10.0.0.1", "a CNAME b")
	_, other := s.primary("other.example.", 1)
	good, wrong := s.keyFile(testSecret), s.keyFile("AAAA")
	s.run(1, "zone create -primary= corp.example", "-primary names no server")
	s.run(1, "zone create -primary=ns1.example corp.example", "is not an address")
	s.run(1, "zone create"+good+" corp.example", "has no primary")
	s.run(1, "zone create "+primary+s.keyFile("not base64")+" corp.example", "the secret must be base64")
	s.run(1, "zone create "+primary+" sub.consul", "within the agent's domain")
	s.run(0, "key list", "No TSIG key")

	s.run(1, "zone create "+primary+wrong+" corp.example", "was created", "it answers NOTAUTH", "SERVFAIL")
	s.run(0, "zone list", "secondary (empty)")
	s.run(1, "zone detach corp.example", "has not been copied yet")
	s.run(0, "zone update"+good+" corp.example", "was updated", "It has 1 record with the serial 7", "Note: left out a.corp.example CNAME")
	s.run(0, "zone create "+primary+good+" corp.example", "exists already")
	s.run(0, "zone update -fall-through corp.example", "was updated")
	s.run(0, "zone status corp.example", "State: ok", "Key: xfer Records: 1 Serial: 7", "Note: left out")
	s.run(1, "zone create "+other+wrong+" other.example", "TSIG key xfer exists with another secret")
	s.run(0, "zone create "+other+good+" other.example", "It has 0 records")

	readOnly := "is a read-only copy of " + strings.TrimPrefix(primary, "-primary=")
	s.run(1, "record set b.corp.example A 10.0.0.2", readOnly)
	s.run(1, "record delete a.corp.example", readOnly)
	s.run(1, "zone import -yes corp.example "+s.file("b 60 A 10.0.0.2\n"), readOnly)
	s.run(1, "zone import -dry-run corp.example "+s.file("b 60 A 10.0.0.2\n"), readOnly)
	s.run(0, "zone export corp.example", "10.0.0.1")
	if _, err := s.Call(t.Context(), http.MethodPut, "/v1/dns/zones/corp.example", `{"FallThrough":true}`); !strings.Contains(fmt.Sprint(err), "detach") {
		t.Errorf("settings without the source, as release 0.3.0 writes them: %v", err)
	}

	p.Set(5, "b A 10.0.0.2")
	s.run(1, "zone update "+primary+" corp.example", "has the serial 5, which is lower")
	id := regexp.MustCompile(`accept corp.example (\w+)`).FindStringSubmatch(s.run(0, "zone status corp.example", "State: held"))[1]
	s.run(1, "zone detach corp.example", "may lack changes of its primary", "which is lower", "-force")
	s.run(1, "zone accept corp.example 0", "another transfer is held")
	s.run(0, "zone accept corp.example "+id, "1 record with the serial 5")
	s.run(1, "zone accept corp.example "+id, "no transfer is held")

	p.Set(6, "b A 10.0.0.2", "c A 10.0.0.4")
	s.run(0, "zone detach corp.example", "is writable now. It has 2 records with the serial 6.")
	s.run(0, "record add b.corp.example A 10.0.0.3")
	s.run(0, "record list corp.example", "10.0.0.2", "10.0.0.3")
	s.run(1, "zone update "+primary+" corp.example", "has records of its own")
	s.run(0, "key list", "xfer (for a primary)")

	s.run(0, "key create -zone=corp.example"+good+" xfer")
	s.run(0, "zone create third.example")
	s.run(1, "key create -zone=third.example"+good+" xfer", "a new one and also corp.example")
	s.run(1, "key create -zone=third.example -zone=corp.example -type=A"+good+" xfer", "can only get more DNS zones")
	s.run(1, "key create -zone=third.example -zone=corp.example -name=a.corp.example"+good+" xfer", "can only get more DNS zones")
	s.run(1, "key create -zone=third.example -zone=corp.example"+wrong+" xfer", "delete it first")
	s.run(0, "key create -zone=third.example -zone=corp.example"+good+" xfer")
	s.run(0, "zone delete -yes third.example")
	s.run(0, "zone delete -yes corp.example")
	s.run(0, "key list", "xfer (for a primary)")
	s.run(0, "zone update "+other+" other.example", "It has 0 records")
	s.run(0, "zone delete -yes other.example")
	s.run(0, "key list", "No TSIG key")
	if log, err := os.ReadFile(s.LogFile()); err != nil || strings.Contains(string(log), testSecret) {
		t.Errorf("the log has the secret, or is missing: %v", err)
	}
}

func TestExistingKeyOfTwoZones(t *testing.T) {
	s := startSession(t)
	create := "key create -zone=corp.example -zone=10.in-addr.arpa" + s.keyFile(testSecret)
	s.run(0, "zone create corp.example")
	s.run(1, create+" xfer", "DNS zone 10.in-addr.arpa does not exist")
	s.run(0, "zone create 10.in-addr.arpa")
	s.run(1, create+" other", `it has no key "other"`)
	if out := s.run(0, create+" xfer", "was created with the secret in"); strings.Contains(out, testSecret) {
		t.Errorf("the secret is printed: %s", out)
	}
	for _, zone := range []string{"corp.example.", "10.in-addr.arpa."} {
		m := zones.Update(t, zone, "add 1."+zone+" 60 TXT here").SetTsig("xfer.", dns.HmacSHA256, 300, time.Now().Unix())
		c := &dns.Client{Timeout: time.Minute, TsigSecret: map[string]string{"xfer.": testSecret}}
		if r, _, err := c.Exchange(m, s.Addr+":8600"); err != nil || r.Rcode != dns.RcodeSuccess {
			t.Errorf("an update of %s: %v, %v", zone, r, err)
		}
	}
	s.run(0, "zone delete -yes corp.example")
	s.run(0, "key list", "xfer 10.in-addr.arpa hmac-sha256 10.in-addr.arpa,*.10.in-addr.arpa all")
	s.run(0, "zone delete -yes 10.in-addr.arpa")
	s.run(0, "key list", "No TSIG key")
}

func TestForcedDetachWarns(t *testing.T) {
	s := startSession(t)
	p, primary := s.primary("corp.example.", 7, "a A 10.0.0.1")
	s.run(0, "zone create "+primary+s.keyFile(testSecret)+" corp.example")
	p.Set(5, "b A 10.0.0.2")
	s.run(0, "zone detach -force corp.example", "may lack the last changes", "with the serial 7")
}
