package acl

import (
	"os"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
)

func TestReadRules(t *testing.T) {
	t.Chdir(t.TempDir())
	for content, want := range map[string]string{
		"\xff\xfea\x00=\x00\xfc\x00": "a=ü",
		"#\nkey \"b\xfcro\" {}":      "Failed to read file: f:2:7: the file is not UTF-8 text from here on; save it as UTF-8",
		"\ufeff":                     "Warning: -rules=@f is empty, so the policy allows and denies nothing\n",
	} {
		if err := os.WriteFile("f", []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		rules, err := readRules((&command.App{Err: &out}).New("consul", "", ""), "@f")
		if err != nil {
			rules = err.Error()
		}
		if got := out.String() + rules; got != want {
			t.Errorf("%q: %q, want %q", content, got, want)
		}
	}
}
