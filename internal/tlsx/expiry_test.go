package tlsx

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestAuthorityExpiry(t *testing.T) {
	now, dir := time.Now().Truncate(time.Second), t.TempDir()
	begin, soon, late := now.Add(-time.Hour), now.Add(24*time.Hour), now.Add(9000*time.Hour)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name string, text []byte) string {
		check(os.WriteFile(filepath.Join(dir, name), text, 0o600))
		return filepath.Join(dir, name)
	}
	var bundle []byte
	signed := map[time.Time]Part{}
	for i, end := range []time.Time{soon, late} {
		ca, err := MintAuthority(AuthorityRequest{Domain: "consul", NotBefore: begin, NotAfter: end})
		check(err)
		authority, err := ReadAuthority(ca)
		check(err)
		pair, err := authority.Mint(Request{Role: Server, Datacenter: "dc1", Domain: "consul", NotBefore: begin, NotAfter: now.Add(time.Hour)})
		check(err)
		name := string(rune('a' + i))
		bundle, signed[end] = slices.Concat(bundle, ca.Cert), Part{CertFile: write(name+".pem", pair.Cert), KeyFile: write(name+".key", pair.Key)}
	}
	for name, c := range map[string]struct {
		part Part
		want time.Time
	}{"signed by the old one": {signed[soon], soon}, "signed by the new one": {signed[late], late}, "no certificate": {Part{}, late}} {
		c.part.CAFile = write("ca.pem", bundle)
		s, err := New(Config{Datacenter: "dc1", Domain: "consul", InternalRPC: c.part})
		check(err)
		if got, ok := s.InternalRPC.AuthorityExpiry(); !ok || !got.Equal(c.want) {
			t.Errorf("%s: %v, %v, want %v", name, got, ok, c.want)
		}
		if got, ok := s.HTTPS.AuthorityExpiry(); ok {
			t.Errorf("without an authority: %v", got)
		}
	}
}
