package leader

import "testing"

func TestVersionOf(t *testing.T) {
	for build, want := range map[string]string{"1.21.0:abc": "1.21.0", "1.21.0": "1.21.0", "": ""} {
		if got := versionOf(build); got != want {
			t.Errorf("%q: %q, want %q", build, got, want)
		}
	}
}
