package redact

import "testing"

func TestURL(t *testing.T) {
	for url, want := range map[string]string{
		"http://u:s3cret@db/ok?s3cret":    "http://u:***@db/ok",
		"http://db/ok#s3cret":             "http://db/ok",
		"http://db/ok#s3cret?s3cret":      "http://db/ok",
		"http://s3cret@db/?s3cret#s3cret": "http://***@db/",
		"u:s3cret@db/ok?s3cret":           "u:***@db/ok",
		"u:s3cret@db/ok?next=http://x":    "u:***@db/ok",
		"http://db/@home":                 "http://db/@home",
	} {
		if got := URLIn(url, "GET "+url+": 200"); got != "GET "+want+": 200" {
			t.Errorf("URLIn(%s) = %s, want the URL %s", url, got, want)
		}
		if Masked(url) || Masked(want) != (want == "http://u:***@db/ok" || want == "http://***@db/" || want == "u:***@db/ok") {
			t.Errorf("Masked is %t for %s, and %t for %s", Masked(url), url, Masked(want), want)
		}
	}
}

func TestWebhook(t *testing.T) {
	for url, want := range map[string]string{
		"https://u:s3cret@chat/hooks/s3cret?s3cret": "https://u:***@chat/***",
		"http://hook/hook":                          "http://hook/***",
		"http://chat:8080/":                         "http://chat:8080/",
		"http://chat?s3cret":                        "http://chat",
	} {
		if got := Webhook(url); got != want {
			t.Errorf("Webhook(%s) = %s, want %s", url, got, want)
		}
	}
}
