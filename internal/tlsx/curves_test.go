package tlsx_test

import (
	"crypto/tls"
	"slices"
	"testing"
	"time"

	"consul.internal/internal/tlsx"
)

// TestCurves checks that both ends of a connection use only the groups of tls_ecdh_curves.
func TestCurves(t *testing.T) {
	f := newFiles(t)
	part := f.cert(f.authority("ca", -time.Hour, time.Hour), "own", tlsx.Request{})
	open := settings(t, config(part)).InternalRPC
	all := []tls.CurveID{
		tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521,
	}
	for list, permitted := range map[string][]tls.CurveID{
		"":                                     all,
		"X25519MLKEM768":                       all[:1],
		"SecP256r1MLKEM768,SecP384r1MLKEM1024": all[1:3],
		"x25519, P-256,":                       all[3:5],
		"CurveP384,secp521r1":                  all[5:],
	} {
		part.Curves = list
		limited := settings(t, config(part)).InternalRPC
		for _, id := range all {
			want := slices.Contains(permitted, id)
			client := open.Client("")
			client.CurvePreferences = []tls.CurveID{id}
			if _, err, _ := shake(t, limited.Server(), client); (err == nil) != want {
				t.Errorf("a server with %q and a client with %s: error %v, want success %t", list, id, err, want)
			}
		}
		if state, err, _ := shake(t, open.Server(), limited.Client("")); err != nil || !slices.Contains(permitted, state.CurveID) {
			t.Errorf("a client with %q used %s, with error %v; want one of %v", list, state.CurveID, err, permitted)
		}
	}
}
