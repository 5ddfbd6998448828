package agent

import (
	"encoding/json"
	"path/filepath"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// Preload seeds a new agent's data directory with registrations, as if they had been made through
// its HTTP API. Its methods reject registrations that the agent would not load.
type Preload struct {
	cfg   Config
	paths files             // dir is empty, so the paths are relative
	files map[string][]byte // keyed by path relative to the data directory
}

// NewPreload returns an empty Preload for an agent with this configuration.
func NewPreload(cfg Config) *Preload { return &Preload{cfg: cfg, files: map[string][]byte{}} }

// Service adds a service, which must have an ID. sidecar is nil unless the service comes from a
// sidecar_service block.
func (p *Preload) Service(s *catalog.Service, sidecar *definition.Sidecar, token string) error {
	return preload(p, p.paths.servicePath(s.ID),
		savedService{Format: fileFormat, Token: token, Service: s, Sidecar: sidecar}, decodeSavedService)
}

// Check adds a check, which may be a maintenance check.
func (p *Preload) Check(d definition.Check) error {
	return preload(p, p.paths.checkPath(d.ID), savedCheck{Format: fileFormat, Definition: d}, func(data []byte) (*checkPlan, error) {
		return decodeSavedCheck(&p.cfg, data)
	})
}

// State adds the last reported status of a TTL check.
func (p *Preload) State(id string, status catalog.Status, output string, expires time.Time) error {
	return preload(p, p.paths.statePath(id),
		savedState{Format: fileFormat, ID: id, Status: status, Output: output, Expires: expires}, decodeSavedState)
}

func preload[T any](p *Preload, path string, content any, decode func([]byte) (T, error)) error {
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	if _, err := decode(data); err != nil {
		return err
	}
	p.files[path] = data
	return nil
}

// Save creates the data directory dir and writes the registrations to it.
func (p *Preload) Save(dir string) error {
	if err := (&files{dir: dir}).open(); err != nil {
		return err
	}
	all := make(map[string][]byte, len(p.files))
	for path, data := range p.files {
		all[filepath.Join(dir, path)] = data
	}
	return durable.WriteFiles(all)
}
