package agent

import (
	"encoding/json"
	"io/fs"
	"slices"
)

// SavedDefinitions holds the services and checks that were registered through the HTTP API, keyed by their paths in the data directory.
// "consul init" uses it to give them a token when it turns ACLs on.
type SavedDefinitions struct {
	services map[string]savedService
	checks   map[string]savedCheck
}

// ReadPersisted reads a data directory. It skips damaged files, which the agent reports at startup.
func ReadPersisted(dataDir fs.FS) SavedDefinitions {
	return SavedDefinitions{readAllSaved[savedService](dataDir, servicesDir), readAllSaved[savedCheck](dataDir, "checks")}
}

func readAllSaved[T savedService | savedCheck](dataDir fs.FS, sub string) map[string]T {
	all := map[string]T{}
	entries, _ := fs.ReadDir(dataDir, sub) // an agent that has never run has no such directory
	for _, e := range entries {
		if info, err := e.Info(); err != nil || !info.Mode().IsRegular() || info.Size() > maxFileSize {
			continue
		}
		var saved T
		path := sub + "/" + e.Name()
		if data, err := fs.ReadFile(dataDir, path); err == nil && readSaved(data, &saved) == nil {
			all[path] = saved
		}
	}
	return all
}

// ServiceNames returns the sorted names of the services.
func (p SavedDefinitions) ServiceNames() (names []string) {
	for _, s := range p.services {
		if s.Service != nil {
			names = append(names, s.Service.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// WithToken returns the content of all files, with token as the token of each registration.
func (p SavedDefinitions) WithToken(token string) (files map[string][]byte, err error) {
	files = map[string][]byte{}
	for path, s := range p.services {
		s.Token = token
		if files[path], err = json.Marshal(s); err != nil {
			return nil, err
		}
	}
	for path, c := range p.checks {
		c.Definition.Token = token
		if files[path], err = json.Marshal(c); err != nil {
			return nil, err
		}
	}
	return files, nil
}
