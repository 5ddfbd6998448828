package dnszone_test

import (
	"slices"
	"strings"
	"testing"

	"consul.internal/model/dnszone"
)

const secret = "//8+c2VjcmV0IHNlY3JldA=="

func keyFiles() []string {
	return []string{
		"key \"Xfer\" {\n\talgorithm hmac-sha512;\n\tsecret \"SECRET\";\n};\n",
		"// key old { secret AAAA; };\r\n/* id: other\r\n*/ key xfer. { secret \"SECRET\"; // the key\r\n algorithm HMAC-SHA512.; };",
		"# hmac-sha512:xfer:SECRET\nkey:\n  - id: xfer\n    algorithm: hmac-sha512\n    secret: SECRET\n",
		"key:\n  - id: 'xfer'\n    algorithm: hmac-sha512\n    secret: SECRET # new\nremote:\n  - id: agent\n    key: xfer\n",
		"key:\n  name: \"xfer\"\n  algorithm: hmac-sha512\n  secret: \"SECRET\"\n",
		"key xfer { algorithm hmac-sha512; secret \"SECRET\"; };\nzone z { allow-transfer { key xfer; }; };\n",
		"hmac-sha512:xfer:SECRET\n",
	}
}

func TestParseKeyFile(t *testing.T) {
	for _, text := range keyFiles() {
		k, err := dnszone.ParseKeyFile(strings.ReplaceAll(text, "SECRET", secret), "")
		if err == nil {
			k, err = k.ForSource()
		}
		if err != nil || k.Name != "xfer." || k.Algorithm != "hmac-sha512" || k.Secret != secret {
			t.Errorf("key from %q = %+v, %v; want xfer. with hmac-sha512 and the secret", text, k, err)
		}
	}
	two := "key a { secret \"AAAA\"; }; key b { secret \"" + secret + "\"; };"
	for _, text := range []string{two, secret + "\n", "b:" + secret} {
		if k, err := dnszone.ParseKeyFile(text, "B."); err != nil || k.Secret != secret {
			t.Errorf("ParseKeyFile(%q) = %+v, %v; want the secret %s", text, k, err, secret)
		}
	}
	for _, c := range []struct{ text, name, want string }{
		{two, "", "it has 2 keys"}, {two, "c", `it has no key "c"`}, {secret, "", "no TSIG key"}, {"", "", "no TSIG key"},
		{"", "a", "no TSIG key"}, {"key a { algorithm hmac-sha256; };", "a", "no TSIG key"},
		{"key a { algorithm hmac-sha256; };", "", "no TSIG key"},
	} {
		if _, err := dnszone.ParseKeyFile(c.text, c.name); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("ParseKeyFile(%q) = %v, want an error with %q", c.text, err, c.want)
		}
	}
}

func FuzzParseKeyFile(f *testing.F) {
	for _, text := range keyFiles() {
		f.Add(text, "")
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		if k, err := dnszone.ParseKeyFile(text, name); err == nil && (k.Name == "" || k.Secret == "") {
			t.Errorf("got %+v", k)
		}
	})
}

func TestKeyOfTwoZones(t *testing.T) {
	k, err := dnszone.TSIGKey{Name: "k", Zone: "Z", MoreZones: []string{"10.in-addr.arpa"}}.Normalized()
	if err != nil || !k.Covers("a.z.") || !k.Covers("1.10.in-addr.arpa.") || k.RefuseZone("10.in-addr.arpa.") != nil || k.RefuseZone("y.") == nil {
		t.Fatalf("Normalized = %+v, %v; want a key that covers z. and 10.in-addr.arpa. and refuses y.", k, err)
	}
	rest := k.WithoutZone("z.")
	if !slices.Equal(rest.Zones(), k.MoreZones) || rest.Covers("a.z.") || !k.Covers("a.z.") || rest.WithoutZone(rest.Zone) != nil {
		t.Errorf("without its first zone, %+v is %+v", k, rest)
	}
}
