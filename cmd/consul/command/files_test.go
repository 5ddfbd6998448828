package command

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
)

// TestClientFiles checks that token and CA files may come from Windows, and that an empty token file is an error.
func TestClientFiles(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%q", "sent "+r.Header.Get("X-Consul-Token"))
	}))
	defer s.Close()
	wide := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{
		"ca":  wide(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))),
		"bom": "\ufeffone\r\n", "wide": wide("two\r\n"), "empty": "\n",
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct{ env, flag, want string }{
		{"", "-token-file=bom", "sent one\n"},
		{"wide", "-stale", "sent two\n"},
		{"empty", "-token-file=wide", "sent two\n"},
		{"empty", "-token=three", "sent three\n"},
		{"", "-token-file=empty", "empty is empty"},
		{"empty", "-stale", "empty is empty"},
	} {
		t.Setenv(api.HTTPTokenFileEnvName, tt.env)
		var out strings.Builder
		a := &App{Out: &out, Err: &out}
		a.New("consul leader", "", "").WithClient(true).DoWithClient(func(client *api.Client) error {
			answer, err := client.Status().Leader()
			if err != nil {
				t.Error(err)
			}
			a.Say("%s", answer)
			return nil
		}).Run([]string{"-http-addr=" + s.URL, "-ca-file=ca", tt.flag})
		if !strings.Contains(out.String(), tt.want) || os.Getenv(api.HTTPTokenFileEnvName) != tt.env {
			t.Errorf("%+v: the command printed %q, want %q and an unchanged environment", tt, &out, tt.want)
		}
	}
}
