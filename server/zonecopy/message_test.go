package zonecopy

import (
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

// FuzzReply checks that any message either fails or gives a zone that every server and agent can apply.
func FuzzReply(f *testing.F) {
	const apex = "corp.example."
	key := &dnszone.TSIGKey{Name: "k.", Algorithm: "hmac-sha256", Secret: "AAAA"}
	m := new(dns.Msg).SetAxfr(apex)
	for _, line := range []string{"@ SOA ns h 1 2 3 4 5", "a CNAME b", "a MX 1 b", "b DNAME c.", "x.b TXT a", "@ CNAME a", "* NS a", "c HTTPS 1 . alpn=h2"} {
		rr, err := dns.NewRR("$ORIGIN " + apex + "\n" + line)
		if err != nil {
			f.Fatal(err)
		}
		m.Answer, m.Compress = append(m.Answer, rr), true
		wire, _, _ := dns.TsigGenerate(m.SetTsig(key.Name, dns.HmacSHA256, 300, 1), key.Secret, "", false)
		f.Add(wire)
		f.Add(wire[:len(wire)/2])
	}
	soa := m.Answer[0].(*dns.SOA)
	z := zones.New(f, apex, dnszone.Settings{Source: dnszone.Source{Primaries: []string{"10.0.0.1"}}})
	f.Fuzz(func(t *testing.T, wire []byte) {
		m, err := unpack(wire)
		if err != nil {
			return
		}
		if newVerifier(key, "").verify(m) == nil {
			t.Error("a message without the query's MAC was verified")
		}
		to := z.Receive(false)
		for _, rr := range m.answers {
			_ = to.Add(rr)
		}
		c, err := to.Finish(soa, "consul.")
		if err != nil {
			t.Fatal(err)
		}
		p, next, err := z.Copied(c, dnszone.CopyStatus{}, dnszone.Stamp{})
		if err == nil {
			_, err = z.Apply(p)
		}
		if err != nil || next.SOA() == nil {
			t.Fatal(err)
		}
	})
}
