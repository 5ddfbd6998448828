package daemon

import (
	"testing"

	"consul.internal/configs"
)

// TestCurvesReachTLS checks that each protocol gets its own tls_ecdh_curves.
func TestCurvesReachTLS(t *testing.T) {
	var s configs.Settings
	s.TLS.InternalRPC.Curves, s.TLS.HTTPS.Curves = "X25519", "P-256"
	if got := tlsConfig(&s); got.InternalRPC.Curves != "X25519" || got.HTTPS.Curves != "P-256" {
		t.Errorf("tlsConfig returned %+v, want X25519 for RPC and P-256 for HTTPS", got)
	}
}
