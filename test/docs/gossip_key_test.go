package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/configs"
)

const (
	keyPlaceholder = "YOUR-GOSSIP-KEY"
	readerKey      = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
)

// withKey returns a block's text as the reader types it.
func withKey(text string) string { return strings.ReplaceAll(text, keyPlaceholder, readerKey) }

// TestFilesForANetworkHaveAKey covers the blocks that are an agent's main file, or that become a file which joins other agents.
func TestFilesForANetworkHaveAKey(t *testing.T) {
	keyed := regexp.MustCompile(`(?m)^encrypt += "` + keyPlaceholder + `"`)
	for _, page := range pages(t) {
		for _, b := range blocks(t, page) {
			main := strings.Contains(b.text, "data_dir") && strings.Contains(b.text, "bind_addr")
			joins := b.has("file") && strings.Contains(b.text, "retry_join ")
			if b.lang == "hcl" && (main || joins) && !keyed.MatchString(b.text) {
				t.Errorf("the file at %v has no gossip key, want encrypt = %q", b, keyPlaceholder)
			}
		}
	}
}

func TestNoGossipKeyCanBeCopied(t *testing.T) {
	key := regexp.MustCompile(`(encrypt|keyring|GOSSIP_KEY).*[A-Za-z0-9+/]{22,}=(\W|$)`)
	for _, file := range slices.Concat(pages(t), glob(t, "configs/samples/*.hcl"), glob(t, "configs/samples/*/*.hcl"), glob(t, "compose.yaml")) {
		if found := key.FindString(read(t, file)); found != "" {
			t.Errorf("%s shows %q, want %s in place of the key", file, found, keyPlaceholder)
		}
	}
}

func TestAgentRefusesThePlaceholder(t *testing.T) {
	_, _, err := configs.Load([]string{"-data-dir=" + t.TempDir(), "-encrypt=" + keyPlaceholder}, someHost(""))
	if err == nil || !strings.Contains(err.Error(), "placeholder") || !strings.Contains(err.Error(), "consul keygen") {
		t.Errorf("loading the key %s returned %v, want a refusal that names the placeholder and consul keygen", keyPlaceholder, err)
	}
}
