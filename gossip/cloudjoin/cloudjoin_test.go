package cloudjoin

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestAddrs(t *testing.T) {
	const item = `provider=aws tag_key=role secret_access_key="top secret"`
	for script, want := range map[string]string{
		`read -r s; [ $# = 0 ] && [ "$s" = '` + item + `' ] && echo 10.0.0.1 && echo a:1`: "[10.0.0.1 a:1] <nil>",
		`read -r s; echo "bad: $s" >&2; exit 1`:                                           `tag_key=role secret_access_key=\"hidden`,
		`true`:                                                                            "no matching machine",
		`printf %2000000s x`:                                                              "printed more than",
		`/bin/sleep 600`:                                                                  "time limit",
		``:                                                                                "neither beside consul nor in PATH",
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		if script != "" {
			if err := os.WriteFile(filepath.Join(dir, Program), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		limit := time.Hour
		if want == "time limit" {
			limit = 50 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		got := fmt.Sprint(Addrs(ctx, item))
		cancel()
		if !strings.Contains(got, want) || strings.Contains(got, "top secret") {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestCheck(t *testing.T) {
	for _, item := range []string{"provider=", `provider=""`, "provider=aws s3cret",
		"provider=aws a=s3cret=", `provider=aws a="s3cret`, "provider=aws a=1 a=s3cret"} {
		if err := Check(item); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("Check(%s) = %v, want an error without the secret", item, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, value := range []string{"", "a b", `a="b"`, `\`, "\xff\n", "provider=x"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		_ = Check(value) // must not panic
		got, err := parse("key=" + strconv.Quote(value) + "  provider=aws")
		if err != nil || got["key"] != value || got["provider"] != "aws" {
			t.Errorf("parse with value %q = %q, %v; want that value and provider aws", value, got, err)
		}
	})
}
