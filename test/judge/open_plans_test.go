package judge

import (
	"path/filepath"
	"testing"
)

// TestOpenPlans checks that the plan of each open failure is valid and has a description.
func TestOpenPlans(t *testing.T) {
	files, err := filepath.Glob("../../daemon/testdata/plans/open/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("the open plans are %v: %v", files, err)
	}
	for _, file := range files {
		if p, err := ReadPlan(file); err != nil {
			t.Error(err)
		} else if p.About == "" {
			t.Errorf("%s has no About: name the broken promise, and its cause as far as known", file)
		}
	}
}
