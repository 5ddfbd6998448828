package transfer

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

// TestOddServices checks that the zone has tags of the form _port._scheme, and no alias beside other records.
func TestOddServices(t *testing.T) {
	st := newState(t, allowed(), nil)
	st.apply(node("n1", "10.0.0.1", nil),
		at(instance("n1", "10.0.0.1", "a", "sip", catalog.Passing, "_5061._tls"), "2001:db8::1"),
		at(instance("n1", "10.0.0.1", "b", "sip", catalog.Passing), "sip.example.com"))
	c, _ := st.full(t)
	got := strings.Join(c.sorted(), "\n")
	if !strings.Contains(got, "_5061._tls.sip.service.consul.") || strings.Contains(got, "CNAME sip.example.com.") {
		t.Error(got)
	}
}
