package hclconf

import (
	"os"
	"strings"
	"testing"
)

func TestReadFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for content, want := range map[string]struct{ text, token string }{
		"\xef\xbb\xbfü\r\n":        {"ü\r\n", "ü"},
		"\xff\xfe\xfc\x00\n\x00":   {"ü\n", "ü"},
		"\xfe\xff\x00\xfc\x00\n":   {"ü\n", "ü"},
		"a\nb\xfcro":               {"f:2:2: the file is not UTF-8 text from here on; save it as UTF-8", "f:2:2: the file is not UTF-8"},
		"\xef\xbb\xbf \r\n":        {" \r\n", "f is empty"},
		"SecretID: a\nLocal: true": {"SecretID: a\nLocal: true", "f must hold the token's secret and nothing else"},
		"a\x00b\x00":               {"a\x00b\x00", "f must hold the token's secret and nothing else"},
	} {
		if err := os.WriteFile("f", []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		text, err := ReadFile("f")
		if err != nil {
			text = []byte(err.Error())
		}
		token, err := ReadToken("f")
		if err != nil {
			token = err.Error()
		}
		if string(text) != want.text || !strings.HasPrefix(token, want.token) || (err == nil && token != want.token) {
			t.Errorf("%q: text %q, token %q; want %q", content, text, token, want)
		}
	}
}

func TestJSONNamesCharacter(t *testing.T) {
	for text, want := range map[string]string{
		"{\n “a”: 1}":        "f:2:2: invalid character: a curly quote “ (U+201C)",
		"{\"a\":\u00a01}":    "f:1:6: invalid character: a no-break space (U+00A0)",
		"{\"a\": 1\u200b}":   "f:1:8: invalid character: an invisible character (U+200B)",
		"{\"ü\": –1}":        "f:1:7: invalid character: – (U+2013)",
		"{\x00\"\x00a\x00\"": "f:1:2: invalid character: a NUL character",
		"{\"a\": 1,}":        "f:1:9: invalid character '}'",
	} {
		_, parsed := ParseJSON("f", []byte(text))
		for _, err := range []error{parsed, CheckJSON("f", []byte(text))} {
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%q: %v, want %s", text, err, want)
			}
		}
	}
}

func TestHCLNamesCharacter(t *testing.T) {
	const want = "f:1:2: invalid character: a no-break space (U+00A0)"
	if _, err := Parse("f", []byte("a\u00a0= 1")); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}
