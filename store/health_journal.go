package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/model/history"
)

// minHealthJournal is the size below which the journal is never rewritten.
const minHealthJournal = 64 << 10

// healthJournal stores the history's rows about health in health.journal, as one line of JSON each. It appends the new lines, and rewrites
// the file when that has doubled.
type healthJournal struct {
	path       string
	log        *history.Log
	size, live int  // the bytes of the file now, and after it was last rewritten
	broken     bool // the next write replaces the file
}

// openHealthJournal loads the record of health. It must precede the replay, which changes the time of the raft log's mark.
func (s *Store) openHealthJournal() *healthJournal {
	j := &healthJournal{path: filepath.Join(s.cfg.DataDir, "health.journal"), log: s.state.History()}
	var alive time.Time
	if mark, err := os.Stat(filepath.Join(s.disk.dir, "mark")); err == nil {
		alive = mark.ModTime().Add(-removalsPause - time.Second)
	}
	if err := j.load(alive); err != nil {
		s.logger.Warn(`could not read the whole record of health, so "consul history" takes the missing rows from the other servers`,
			zap.String("file", j.path), zap.Error(err))
	}
	return j
}

func (j *healthJournal) load(alive time.Time) error {
	text, err := os.ReadFile(j.path)
	j.size, j.broken = len(text), err != nil || !bytes.HasSuffix(text, []byte("\n"))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	j.log.Load(func(yield func(history.Line) bool) {
		for raw := range bytes.Lines(text) {
			var line history.Line
			if damage := json.Unmarshal(raw, &line); damage != nil {
				line, err, j.broken = history.Line{}, damage, true
			}
			if !yield(line) {
				return
			}
		}
	}, alive)
	j.live = j.size * 3 / 4 // so that frequent restarts do not let the file grow
	return err
}

// save writes what the file lacks.
func (j *healthJournal) save(last bool) error {
	if last {
		j.log.Stop()
	}
	lines, replace := j.log.Unsaved(j.broken || j.size > 2*max(j.live, minHealthJournal))
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	for _, line := range lines {
		_ = encoder.Encode(line) // fails only for a year above 9999, and then writes nothing
	}
	var err error
	switch {
	case replace:
		j.size, j.live, err = text.Len(), text.Len(), durable.WriteFile(j.path, text.Bytes())
	case len(lines) > 0:
		j.size, err = j.size+text.Len(), durable.Append(j.path, text.Bytes())
	}
	j.broken = err != nil
	return err
}
