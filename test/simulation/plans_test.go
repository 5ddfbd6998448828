package simulation

import (
	"path/filepath"
	"testing"

	"consul.internal/test/judge"
)

// TestPlansAreValid checks that each kept or open plan can be read and has a description.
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
			}
		}
	}
}
