package tlsx

import (
	"crypto/tls"
	"strings"

	"consul.internal/internal/fault"
)

// ParseCurves parses a comma-separated list of key exchange groups. The NIST curves may be spelled as in Envoy, Go or RFC 8422.
func ParseCurves(list string) ([]tls.CurveID, error) {
	var ids []tls.CurveID
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		switch strings.ToLower(name) {
		case "":
		case "x25519mlkem768":
			ids = append(ids, tls.X25519MLKEM768)
		case "secp256r1mlkem768":
			ids = append(ids, tls.SecP256r1MLKEM768)
		case "secp384r1mlkem1024":
			ids = append(ids, tls.SecP384r1MLKEM1024)
		case "x25519":
			ids = append(ids, tls.X25519)
		case "p-256", "p256", "curvep256", "secp256r1":
			ids = append(ids, tls.CurveP256)
		case "p-384", "p384", "curvep384", "secp384r1":
			ids = append(ids, tls.CurveP384)
		case "p-521", "p521", "curvep521", "secp521r1":
			ids = append(ids, tls.CurveP521)
		default:
			return nil, fault.InKey("tls_ecdh_curves", "tls_ecdh_curves: %q is unknown; "+
				"use X25519MLKEM768, SecP256r1MLKEM768, SecP384r1MLKEM1024, X25519, P-256, P-384 or P-521", name)
		}
	}
	return ids, nil
}
