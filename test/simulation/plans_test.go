package simulation

import (
	"path/filepath"
	"testing"

	"consul.internal/test/judge"
)

// TestPlansAreValid checks that each kept or open plan can be read and has a description, and that only open plans are expected to fail.
func TestPlansAreValid(t *testing.T) {
	for pattern, least := range map[string]int{"plans/*.*": 1, "plans/open/*": 0} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) < least {
			t.Fatalf("%s matches %v: %v", pattern, files, err)
		}
		for _, file := range files {
			if p, err := judge.ReadPlan(file); err != nil {
				t.Error(err)
			} else if p.About == "" {
				t.Errorf("%s has no About: name the broken promise, and its cause as far as known", file)
			} else if open := filepath.Base(filepath.Dir(file)) == "open"; open != (len(p.Breaks) > 0) {
				t.Errorf("%s has the Breaks %q: each open plan needs them, and no other plan may have them", file, p.Breaks)
			}
		}
	}
}
