package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/consul/api"
)

func TestSavedToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("saved\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for cfg, want := range map[*api.Config]string{
		{Address: "127.0.0.1:8500"}:                     "saved",
		{Address: "localhost:8500"}:                     "saved",
		{Address: "http://127.0.0.1:8500"}:              "saved",
		{Address: "127.0.0.1:8500", Token: "given"}:     "given",
		{Address: "127.0.0.1:8500", TokenFile: "empty"}: "",
		{Address: "127.0.0.1:18500"}:                    "",
		{Address: "10.0.0.1:8500"}:                      "",
	} {
		if useSavedToken(cfg, path); cfg.Token != want || cfg.Address == "localhost:8500" {
			t.Errorf("%s gets the token %q, want %q", cfg.Address, cfg.Token, want)
		}
	}
}
