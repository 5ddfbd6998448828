package command

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/consul/api"
)

func TestFlagsBeforeEnvironment(t *testing.T) {
	var got string
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.Header.Get("X-Consul-Token") }))
	defer s.Close()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("of-file"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_HTTP_ADDR", s.URL)
	t.Setenv("CONSUL_HTTP_TOKEN_FILE", file)
	for _, c := range []struct {
		args []string
		want string
	}{{nil, "of-file"}, {[]string{"-token=of-flag"}, "of-flag"}, {nil, "of-file"}} {
		cmd := (&App{}).New("consul leave", "", "").WithClient(false)
		if cmd.DoWithClient(func(client *api.Client) error {
			if err := client.Agent().Leave(); err != nil {
				t.Error(err)
			}
			return nil
		}).Run(c.args) != 0 || got != c.want {
			t.Errorf("%q: token %q, want %q", c.args, got, c.want)
		}
	}
}

func TestWrap(t *testing.T) {
	if got := wrap("aa bb  cc dddddddd e", 5); got != "aa bb\ncc\ndddddddd\ne" {
		t.Errorf("wrap = %q, want %q", got, "aa bb\ncc\ndddddddd\ne")
	}
}

func TestByteSize(t *testing.T) {
	for n, want := range map[int]string{0: "0B", 1023: "1023B", 1024: "1.0KB", 17228: "16.8KB", 4625420898: "4.3GB"} {
		if got := ByteSize(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}
