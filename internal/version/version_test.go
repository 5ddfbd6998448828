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

func TestReleasesAreCompared(t *testing.T) {
	for build, want := range map[string][2]bool{ // unsupported; 0.9.0 or later
		"": {}, "1.21.0-dev:0a1b": {true}, "1.21.0+0.7.12:0a1b": {true}, "1.21.0+x": {true}, "1.21.0+0.8.0:12345678": {}, "1.21.0+0.8.1": {},
		"1.21.0+0.9.0:": {false, true}, "1.21.0+0.10.0": {false, true}, "1.21.0+1.0.0": {false, true},
	} {
		if got := [2]bool{IsUnsupported(build), IsRelease9OrLater(build)}; got != want {
			t.Errorf("IsUnsupported and IsRelease9OrLater of %q = %v, want %v", build, got, want)
		}
	}
}
