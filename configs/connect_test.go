package configs

import "testing"

func TestUseAutoCert(t *testing.T) {
	const on, files = `auto_encrypt { tls = true } `, `cert_file = "c.pem" key_file = "k.pem" `
	for text, want := range map[string][3]bool{ // for RPC, for HTTPS, verify_server_hostname
		on: {true, true, true},
		on + `tls { https { use_auto_cert = false } }`:                          {true, false, true},
		on + `tls { https { ` + files + `} }`:                                   {true, false, true},
		on + `tls { defaults { ` + files + `} https { use_auto_cert = true } }`: {false, true, true},
		`tls { defaults { use_auto_cert = true } }`:                             {},
	} {
		s, _, err := Load([]string{"-bind=127.0.0.1", "-data-dir=" + t.TempDir(), `-hcl=tls { defaults { ca_file = "ca.pem" } }`, "-hcl=" + text}, SystemHost())
		if err != nil {
			t.Fatal(err)
		}
		if got := [3]bool{s.TLS.InternalRPC.UseAutoCert, s.TLS.HTTPS.UseAutoCert, s.TLS.InternalRPC.VerifyServerHostname}; got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}
