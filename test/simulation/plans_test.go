package simulation

import (
	"io/fs"
	"path/filepath"
	"testing"

	"consul.internal/test/judge"
)

// TestPlansAreValid checks that make test-plans finds each file below plans, that the file is a plan with a description, and that only open
// plans are expected to fail.
func TestPlansAreValid(t *testing.T) {
	plans := 0
	err := filepath.WalkDir("plans", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		plans++
		open := filepath.Dir(file) == "plans/open"
		if filepath.Ext(file) != ".json" || (!open && filepath.Dir(file) != "plans") {
			t.Errorf("%s is never replayed: a plan is plans/NAME.json or plans/open/NAME.json", file)
		} else if p, err := judge.ReadPlan(file); err != nil {
			t.Error(err)
		} else if p.About == "" {
			t.Errorf("%s has no About: name the broken promise, and its cause as far as known", file)
		} else if open != (len(p.Breaks) > 0) {
			t.Errorf("%s has the Breaks %q: each open plan needs them, and no other plan may have them", file, p.Breaks)
		} else if p.Rare && (!open || p.Commit == "" || p.Schedule == 0) {
			t.Errorf("%s is Rare, so it must be an open plan with the Commit and the Schedule under which it fails", file)
		}
		return nil
	})
	if err != nil || plans == 0 {
		t.Errorf("found %d plans: %v", plans, err)
	}
}
