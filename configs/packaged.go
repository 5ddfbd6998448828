package configs

import (
	"fmt"
	"path/filepath"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
)

// packagedCount returns the path of PackagedFile if it still describes the package's server, and no later source sets bootstrap_expect.
// Otherwise it returns "". It compares values, because the comments differ between releases.
func (l *loader) packagedCount() string {
	path := l.where["bootstrap_expect"].Filename
	if filepath.Base(path) != PackagedFile {
		return ""
	}
	own, packaged := map[string]string{}, packagedValues()
	for _, a := range l.assignments {
		if a.at.Filename == path {
			own[a.key] = a.value
		}
	}
	for _, key := range []string{"server", "bootstrap_expect", "bind_addr"} {
		if own[key] != packaged[key] {
			return ""
		}
	}
	return path
}

// inheritance says what an agent takes from the package's file.
type inheritance struct {
	founds bool   // the agent founds a cluster only because that file says so
	joiner string // the file's path, if the agent also has its role from there, while another source sets retry_join
}

// inherit finds what the agent takes from the package's file. A client agent does not take its bootstrap_expect.
func (l *loader) inherit() (i inheritance) {
	path, f := l.packagedCount(), &l.merged
	if path == "" {
		return i
	}
	if !value(f.Server) {
		f.BootstrapExpect = new(0)
		return i
	}
	i.founds = !value(f.Bootstrap) && value(f.Restore) == ""
	joins := len(f.RetryJoin) > 0 && l.where["retry_join"].Filename != path
	if i.founds && joins && l.where["server"].Filename == path {
		i.joiner = path
	}
	return i
}

// InheritedRoleError returns an error if the agent is told to join others, but would found a cluster because of the package's file.
// The caller ignores it for a server with data, which founds nothing.
func (s *Settings) InheritedRoleError() error {
	if s.inherited.joiner == "" {
		return nil
	}
	return fault.With(fault.Invalid, fmt.Errorf(
		"%s: retry_join is set, but %s still has the package's server = true and bootstrap_expect = 1, so this agent would start a cluster "+
			"of its own: set server = false for a client agent, or bootstrap_expect to the number of servers for a server, "+
			"in a file whose name sorts after %s",
		hclconf.Place(s.where["retry_join"]), s.inherited.joiner, PackagedFile))
}
