package version

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestVersion(t *testing.T) {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+\+\d+\.\d+\.\d+$`).MatchString(Version) {
		t.Errorf("version %q is not API+RELEASE without a prerelease suffix", Version)
	}
	if !strings.HasPrefix(Build(), Version+":") {
		t.Errorf("build %q does not start with the version and the colon that clients split at", Build())
	}
}

func TestChangelogBeginsWithRelease(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if m := regexp.MustCompile(`(?m)^## (\d\S*)`).FindSubmatch(text); m == nil || string(m[1]) != Release {
		t.Errorf("the newest release in CHANGELOG.md is %q, want %s", m, Release)
	}
}
