package trust

import (
	"crypto/x509"
	"slices"
	"testing"
	"time"
)

func TestCertificatesAreDatedBack(t *testing.T) {
	chain, err := x509.ParseCertificates(slices.Concat(founder().Chain...))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range chain {
		if back := epoch().Sub(c.NotBefore); back != 7*24*time.Hour {
			t.Errorf("the certificate of %s is dated back by %s, want a week", c.Subject, back)
		}
	}
}
