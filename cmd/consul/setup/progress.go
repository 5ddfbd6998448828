package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"consul.internal/internal/durable"
)

// progress is kept on disk from a run's first change until the agent works. "consul init" leaves the fields empty.
type progress struct {
	Key []byte // which the servers may have recorded
	// Invitation is set if the command created the invitation itself, in which case the user cannot supply it again.
	Invitation string
}

func (l *layout) loadProgress() (p progress, _ error) {
	data, err := os.ReadFile(l.progressFile)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err = cmp.Or(err, json.Unmarshal(data, &p)); err != nil {
		return p, fmt.Errorf("could not read %s, which an interrupted run left behind (%w): delete it", l.progressFile, err)
	}
	return p, nil
}

func (l *layout) saveProgress(p progress) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return durable.WriteFile(l.progressFile, data)
}
