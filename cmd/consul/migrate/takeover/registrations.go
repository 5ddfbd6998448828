package takeover

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"consul.internal/agent"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/configs"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// oldService is a service registration as persisted in the old agent's services/ directory.
type oldService struct {
	Token   string
	Service *struct {
		catalog.Service
		clustercopy.Scope
	}
	// Format and Sidecar appear only in files written by our own agent, not by Consul.
	Format  int
	Sidecar *definition.Sidecar
}

// sidecar returns the sidecar settings if the service came from a sidecar_service block, and nil otherwise. In Consul's files, such
// a service is recognized by its ID suffix. A sidecar is run by the built-in proxy and removed with its parent service.
func (old *oldService) sidecar() *definition.Sidecar {
	if s := old.Service; old.Format == 0 && s.Kind == definition.KindProxy &&
		s.ID == s.Proxy.DestinationServiceID+definition.SidecarSuffix {
		return new(definition.Sidecar)
	}
	return old.Sidecar
}

// oldCheck is a check as persisted in the old agent's checks/ directory. Maintenance checks have
// no ChkType.
type oldCheck struct {
	Token string
	Check struct {
		Node, CheckID, Name, Notes, ServiceID string
	}
	ChkType struct {
		definition.Check
		ScriptArgs []string
		Script     string // written by old Consul versions
	}
	Definition *definition.Check // our own file format; replaces all the fields above
}

// oldState is a TTL check's last update, as persisted in the old agent's checks/state/ directory.
type oldState struct {
	CheckID, ID string
	Status      catalog.Status
	Output      string
	Expires     json.RawMessage // Unix time in Consul's files, a timestamp string in ours
}

// readRegistrations converts the services and checks that were registered through the old agent's
// API. They remain API registrations, so that applications can still deregister them.
func (c *conversion) readRegistrations(p *agent.Preload, s *configs.Settings) error {
	services := map[string]bool{"": true}
	for _, svc := range s.Definitions.Services {
		services[cmp.Or(svc.ID, svc.Name)] = true
	}
	return errors.Join(
		eachFile(c, "services", func(old *oldService, _ time.Time) error {
			if old.Service == nil || old.Service.Name == "" {
				return errors.New("the old agent's service file contains no service: register that service again at the new agent")
			}
			svc := &old.Service.Service
			if err := old.Service.Scope.Check(); err != nil {
				return fmt.Errorf("service %q: %w", cmp.Or(svc.ID, svc.Name), err)
			}
			svc.ID, svc.Weights = cmp.Or(svc.ID, svc.Name), cmp.Or(svc.Weights, catalog.DefaultWeights)
			if services[svc.ID] {
				return nil // the configuration takes precedence
			}
			if err := p.Service(svc, old.sidecar(), old.Token); err != nil {
				return fmt.Errorf("service %q: %w", svc.ID, err)
			}
			if svc.Kind != "" {
				c.differs("service %q is a %s: the meshes of the two clusters do not connect", svc.ID, svc.Kind)
			}
			services[svc.ID] = true
			c.usesToken(old.Token, "service", svc.ID)
			c.APIServices++
			return nil
		}),
		eachFile(c, "checks", func(old *oldCheck, _ time.Time) error {
			if name := old.Check.Node; name != "" && !catalog.EqualFold(name, c.Node) {
				c.differs("the node is named %q instead of %q: "+
					"put the old agent's flags, such as -node and -datacenter, as keys into a file of -with", c.Node, name)
			}
			d := old.definition()
			if !services[d.ServiceID] {
				return fmt.Errorf("check %q: its service %q is not registered", d.ID, d.ServiceID)
			}
			if err := p.Check(d); err != nil {
				// Substitute a critical check; with no check, a failed service would count as healthy.
				closed := definition.Check{
					ID: d.ID, Name: cmp.Or(d.Name, d.ID), ServiceID: d.ServiceID, Token: d.Token,
					TTL: time.Hour, Notes: "not converted by consul migrate agent: register it again",
				}
				if p.Check(closed) == nil {
					return fmt.Errorf("check %q stays critical: %w", d.ID, err)
				}
				return fmt.Errorf("check %q: %w", d.ID, err)
			}
			c.usesToken(d.Token, "check", d.ID)
			c.APIChecks++
			return nil
		}),
		eachFile(c, filepath.Join("checks", "state"), func(old *oldState, modified time.Time) error {
			var expires time.Time
			var unix int64
			if json.Unmarshal(old.Expires, &unix) == nil {
				expires = time.Unix(unix, 0)
			} else if err := json.Unmarshal(old.Expires, &expires); err != nil {
				return err
			} else if modified.After(expires) {
				expires = modified
			}
			return p.State(cmp.Or(old.CheckID, old.ID), old.Status, old.Output, expires)
		}),
	)
}

func (old *oldCheck) definition() definition.Check {
	if old.Definition != nil {
		return *old.Definition
	}
	d := old.ChkType.Check
	d.ID, d.Name, d.Notes, d.ServiceID = old.Check.CheckID, cmp.Or(old.Check.Name, old.Check.CheckID), old.Check.Notes, old.Check.ServiceID
	d.Token, d.Args = old.Token, old.ChkType.ScriptArgs
	d.Status = "" // the initial status applied only to the original registration
	if len(d.Args) == 0 && old.ChkType.Script != "" {
		d.Args = []string{cmp.Or(d.Shell, "/bin/sh"), "-c", old.ChkType.Script}
	}
	if d.H2PING == "" {
		d.H2PINGUseTLS = nil
	}
	return d
}

// eachFile decodes each JSON file in a subdirectory of the old data directory and passes it to
// convert. Files that fail are recorded in c.Lost.
func eachFile[T any](c *conversion, sub string, convert func(content *T, modified time.Time) error) error {
	dir := filepath.Join(c.DataDir, sub)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("could not read the old data directory; run the command as root or as the agent's user: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") || strings.HasSuffix(e.Name(), "tmp") {
			// temporary files are left by interrupted writes
			continue
		}
		path, content := filepath.Join(dir, e.Name()), new(T)
		info, gone := e.Info()
		text, err := readBelow(c.DataDir, filepath.Join(sub, e.Name()))
		if err = cmp.Or(gone, err, json.Unmarshal(text, content)); err == nil {
			err = convert(content, info.ModTime())
		}
		if err != nil {
			c.Lost = append(c.Lost, fmt.Sprintf("%s: %v", path, err))
		}
	}
	return nil
}
