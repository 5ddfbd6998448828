package catalog

import "testing"

func TestWithoutSecrets(t *testing.T) {
	for url, want := range map[string]string{
		"http://u:s3cret@db/ok?s3cret":    "http://u:***@db/ok",
		"http://db/ok#s3cret":             "http://db/ok",
		"http://db/ok#s3cret?s3cret":      "http://db/ok",
		"http://s3cret@db/?s3cret#s3cret": "http://***@db/",
		"u:s3cret@db/ok?s3cret":           "u:***@db/ok",
		"http://db/@home":                 "http://db/@home",
	} {
		if got := WithoutSecrets(url, "GET "+url+": 200"); got != "GET "+want+": 200" {
			t.Errorf("WithoutSecrets(%s) = %s, want the URL %s", url, got, want)
		}
	}
}
