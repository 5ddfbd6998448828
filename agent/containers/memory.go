package containers

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
)

// memory is the content of Config.File. It holds the facts that the agent cannot read from the engine again after a restart.
type memory struct {
	Lives  map[string]life `json:",omitempty"` // by the container's ID
	Images []*image        `json:",omitempty"`
}

// load restores the state saved in Config.File. A missing or damaged file is not fatal.
func (s *Source) load() {
	s.saved = []byte("{}")
	if s.cfg.File == "" {
		return
	}
	var m memory
	data, err := os.ReadFile(s.cfg.File)
	if err == nil {
		s.saved, err = data, json.Unmarshal(data, &m)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("cannot read the saved data about containers and images, so only the engine's answers are used",
				zap.String("file", s.cfg.File), zap.Error(err))
		}
		return
	}
	s.images = slices.DeleteFunc(m.Images, func(im *image) bool { return im == nil })
	for id, l := range m.Lives {
		s.known[id] = &cacheEntry{listEntry: listEntry{ID: id}, life: l}
	}
}

// save writes the current state to Config.File if it has changed. It must not be called concurrently.
func (s *Source) save() {
	if s.cfg.File == "" || s.saved == nil {
		return
	}
	s.mu.Lock()
	m := memory{Lives: map[string]life{}, Images: slices.Clone(s.images)}
	for id, k := range s.known {
		if k.life.Health != "" || !k.life.Stopped.IsZero() {
			m.Lives[id] = k.life
		}
	}
	s.mu.Unlock()
	data, err := json.Marshal(m)
	if err == nil && !bytes.Equal(data, s.saved) {
		err = durable.WriteFile(s.cfg.File, data)
	}
	switch {
	case err == nil:
		s.saved = data
	case !s.unsaved:
		s.log.Warn("cannot save the known data about containers and images, so a restart would lose it; check the disk of data_dir",
			zap.String("file", s.cfg.File), zap.Error(err))
	}
	s.unsaved = err != nil
}
