package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/definition"
)

const (
	// fileFormat is the version of the persisted files. Files with other versions are not
	// loaded.
	fileFormat = 1
	// maxFileSize limits the size of a persisted file. It is several times MaxBody, because JSON
	// escaping can turn one byte into six.
	maxFileSize = 8 * definition.MaxBody
	// servicesDir is the subdirectory of the data directory in which services are persisted.
	servicesDir = "services"
)

// savedService is the on-disk form of a service registered through the HTTP API.
type savedService struct {
	Format  int
	Token   string `json:",omitempty"`
	Service *catalog.Service
	Sidecar *definition.Sidecar `json:",omitempty"`
}

// savedCheck is the on-disk form of a check registered through the HTTP API. A maintenance check,
// recognised by its ID, sets only ID, Notes, ServiceID and Token in Definition.
type savedCheck struct {
	Format     int
	OfService  bool // defined together with its service
	Definition definition.Check
}

// savedState is the state that a check starts with. It is also the on-disk state of a TTL check.
type savedState struct {
	Format  int
	ID      string
	Status  catalog.Status
	Output  string
	Expires time.Time // when the TTL expires; a later file modification time overrides it

	Unchecked bool   `json:",omitempty"` // the check had no result yet
	Traits    traits `json:",omitzero"`
}

// files persists the registrations from the HTTP API in the data directory. If dir is "",
// it does nothing.
type files struct {
	dir   string
	log   *zap.Logger
	queue *fileQueue

	unreadable map[string]fs.FileInfo // by path; guarded by registrar.mu
}

func (f *files) open() error {
	if f.dir == "" {
		return nil
	}
	for _, sub := range []string{servicesDir, containersDir, "checks", filepath.Join("checks", "state")} {
		if err := durable.MkdirAll(filepath.Join(f.dir, sub)); err != nil {
			return fmt.Errorf("could not create the data directory %s: %w", f.dir, err)
		}
	}
	return nil
}

// fileName returns the file name for an ID, which may contain any characters.
func fileName(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:])
}

func (f *files) servicePath(id string) string { return filepath.Join(f.dir, servicesDir, fileName(id)) }

// hasService reports whether a file for the service exists, even if it is damaged.
func (f *files) hasService(id string) bool { return f.has(f.servicePath(id)) }

// hasCheck reports whether a file for the check exists, even if it is damaged.
func (f *files) hasCheck(id string) bool { return f.has(f.checkPath(id)) }

func (f *files) has(path string) bool {
	if f.dir == "" {
		return false
	}
	_, err := os.Stat(path)
	return err == nil
}

func (f *files) checkPath(id string) string { return filepath.Join(f.dir, "checks", fileName(id)) }
func (f *files) statePath(id string) string {
	return filepath.Join(f.dir, "checks", "state", fileName(id))
}

func (f *files) write(path string, v any) error {
	if f.dir == "" {
		return nil
	}
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("could not write %s: %w", path, err)
	}
	f.queue.put(path, data)
	return nil
}

func (f *files) saveService(p *servicePlan) error {
	return f.write(f.servicePath(p.service.ID), savedService{Format: fileFormat, Token: p.token, Service: p.service, Sidecar: p.sidecar})
}

func (f *files) saveCheck(p *checkPlan) error {
	s := savedCheck{Format: fileFormat, OfService: p.ofService}
	if p.def != nil {
		s.Definition = *p.def
	} else {
		s.Definition = definition.Check{ID: p.id, Notes: p.check.Notes, ServiceID: p.check.ServiceID, Token: p.token}
	}
	return f.write(f.checkPath(p.id), s)
}

func (f *files) saveState(s savedState) error {
	s.Format = fileFormat
	return f.write(f.statePath(s.ID), s)
}

// touchState sets the modification time of a TTL check's state file to deadline.
func (f *files) touchState(id string, deadline time.Time) error {
	if f.dir == "" {
		return nil
	}
	err := os.Chtimes(f.statePath(id), deadline, deadline)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the check has since been deregistered
	}
	return err
}

func (f *files) remove(path string) error {
	if f.dir == "" {
		return nil
	}
	f.queue.put(path, nil)
	return nil
}

func (f *files) removeCheck(id string) error {
	return errors.Join(f.remove(f.checkPath(id)), f.remove(f.statePath(id)))
}

// loadServices returns the persisted services. It logs damaged files and skips them.
func (f *files) loadServices() ([]*servicePlan, error) {
	var out []*servicePlan
	err := f.each(servicesDir, func(data []byte) (id string, take func(), err error) {
		p, err := decodeSavedService(data)
		if err != nil {
			return "", nil, err
		}
		return p.service.ID, func() { out = append(out, p) }, nil
	})
	return out, err
}

func decodeSavedService(data []byte) (*servicePlan, error) {
	var s savedService
	if err := readSaved(data, &s); err != nil {
		return nil, err
	}
	if s.Service == nil {
		return nil, errors.New("the file of a persisted service contains no service: register the service again")
	}
	svc := s.Service
	def := definition.Service{
		Kind: svc.Kind, ID: svc.ID, Name: svc.Name, Tags: svc.Tags, Address: svc.Address,
		TaggedAddresses: svc.TaggedAddresses, Meta: svc.Meta, Port: svc.Port, Ports: svc.Ports, SocketPath: svc.SocketPath,
		Weights:           &definition.Weights{Passing: &svc.Weights.Passing, Warning: &svc.Weights.Warning},
		EnableTagOverride: svc.EnableTagOverride, Token: s.Token, Proxy: svc.Proxy,
		Connect: definition.Connect{Native: svc.Connect.Native}, Locality: svc.Locality,
	}
	if err := def.Validate(); err != nil {
		return nil, err
	}
	return &servicePlan{service: serviceOf(&def), token: s.Token, sidecar: s.Sidecar}, nil
}

// loadChecks returns the persisted checks. It logs damaged files and skips them.
func (f *files) loadChecks(cfg *Config) ([]*checkPlan, error) {
	var out []*checkPlan
	err := f.each("checks", func(data []byte) (string, func(), error) {
		p, err := decodeSavedCheck(cfg, data)
		if err != nil {
			return "", nil, err
		}
		return p.id, func() { out = append(out, p) }, nil
	})
	return out, err
}

func decodeSavedCheck(cfg *Config, data []byte) (*checkPlan, error) {
	var s savedCheck
	if err := readSaved(data, &s); err != nil {
		return nil, err
	}
	d := s.Definition
	if d.ID == "" {
		return nil, errors.New("the file of a persisted check has no ID: register the check again")
	}
	switch {
	case definition.IsMaintenance(d.ID):
		p := maintenancePlan(d.ServiceID, d.Notes, d.Token)
		if p.id != d.ID {
			return nil, fmt.Errorf("the persisted check %q is not the maintenance check of its service %q", d.ID, d.ServiceID)
		}
		return p, nil
	case s.OfService:
		if d.ServiceID == "" || d.Name == "" {
			return nil, fmt.Errorf("the persisted check %q has no ServiceID or no Name", d.ID)
		}
		if err := cfg.validateCheck(&d); err != nil {
			return nil, err
		}
		return planOwnCheck(&d), nil
	default:
		if err := cfg.validateCheck(&d); err != nil {
			return nil, err
		}
		return planCheck(&d, fromAPI), nil
	}
}

// loadStates returns the states of TTL checks. Checks that expired while the agent was
// stopped are critical.
func (f *files) loadStates(now time.Time) (map[string]savedState, error) {
	out := make(map[string]savedState)
	err := f.each(filepath.Join("checks", "state"), func(data []byte) (string, func(), error) {
		s, err := decodeSavedState(data)
		if err != nil {
			return "", nil, err
		}
		return s.ID, func() {
			if info, err := os.Stat(f.statePath(s.ID)); err == nil && info.ModTime().After(s.Expires) {
				s.Expires = info.ModTime()
			}
			if !s.Expires.After(now) {
				s.Status, s.Output, s.Unchecked = catalog.Critical, checks.Expired(s.Output), false
			}
			out[s.ID] = s
		}, nil
	})
	return out, err
}

func decodeSavedState(data []byte) (savedState, error) {
	var s savedState
	if err := readSaved(data, &s); err != nil {
		return s, err
	}
	if s.ID == "" || !s.Status.Valid() {
		return s, fmt.Errorf("the persisted state of check %q has no ID or the invalid status %q", s.ID, s.Status)
	}
	return s, nil
}

// readSaved decodes a persisted file into v. The file must use the current format and respect the
// same nesting limit as a request body.
func readSaved(data []byte, v any) error {
	if err := hclconf.CheckDepth(data); err != nil {
		return err
	}
	var head struct{ Format int }
	if err := json.Unmarshal(data, &head); err != nil {
		return err
	}
	if head.Format != fileFormat {
		return fmt.Errorf(
			"the persisted registration has file format %d; this version of the agent reads format %d: register it again",
			head.Format, fileFormat)
	}
	return json.Unmarshal(data, v)
}

// reader decodes a persisted file. It returns the service or check ID found in the file and a
// function that adds the decoded value to the result.
type reader func(data []byte) (id string, take func(), err error)

// each calls read for every file in the subdirectory sub. Rejected files are logged and skipped.
func (f *files) each(sub string, read reader) error {
	if f.dir == "" {
		return nil
	}
	dir := filepath.Join(f.dir, sub)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("could not read the data directory: %w; %s", err, condition.RegistrationsUnreadable.With(ownUser(), f.dir).Next())
	}
	if err != nil {
		return fmt.Errorf("could not read the data directory: %w", err)
	}
	for _, e := range entries {
		// Dot files are temporary files left behind by a power failure.
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		path := filepath.Join(dir, e.Name())
		switch err := f.loadFile(path, e, read); {
		case errors.Is(err, fs.ErrPermission):
			f.noteUnreadable(path, err)
		case err != nil:
			f.log.Error("Skipped a persisted service or check, because its file is damaged. Register it again, or delete the file",
				zap.String("file", path), zap.Error(err))
		}
	}
	return nil
}

func (f *files) loadFile(path string, e fs.DirEntry, read reader) error {
	info, err := e.Info()
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("the persisted registration is a directory, link or device instead of a regular file")
	case info.Size() == 0:
		return errors.New("the file of a persisted service or check is empty: register it again")
	case info.Size() > maxFileSize:
		return fmt.Errorf("the file of a persisted service or check is larger than %d bytes: delete it and register again", maxFileSize)
	}
	data, err := readBounded(path)
	if err != nil {
		return err
	}
	id, take, err := read(data)
	if err != nil {
		return err
	}
	// Reject a renamed or copied file: the agent would never update or delete it.
	if fileName(id) != e.Name() {
		return fmt.Errorf("the file of the persisted service or check %q has the wrong name: rename it to %s", id, fileName(id))
	}
	take()
	return nil
}

// readBounded reads a file and fails if it is larger than maxFileSize.
func readBounded(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err == nil && len(data) > maxFileSize {
		err = fmt.Errorf("the file of a persisted service or check is larger than %d bytes: delete it and register again", maxFileSize)
	}
	return data, err
}
