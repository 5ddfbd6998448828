package backend

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/capability"
	"consul.internal/server/authz"
)

// SomeOf formats up to three names and counts the rest, as in "a, b, c and 2 more".
func SomeOf(names []string) string { return firstOf(names, len(names)) }

// SomeNodes is like SomeOf for node names. Nodes that the token may not read are counted but not named.
func SomeNodes(v *authz.Filter, names []string) string {
	if quoted := v.QuotedNodes(names); len(quoted) > 0 {
		return firstOf(quoted, len(names))
	}
	return fmt.Sprintf("%d that the token may not read", len(names))
}

func firstOf(names []string, total int) string {
	names = names[:min(len(names), 3)]
	if len(names) == total {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
}

// RequireLevelOfAll returns an error unless the servers of all datacenters except branches have at least the given level. The what
// argument names the feature in the error text. A server that is down is judged by its last known level, or else by capability.Oldest.
func (s *Backend) RequireLevelOfAll(level capability.Level, what string) error {
	release := level.Release()
	if err := s.Store.RequireLevel(level); err != nil {
		return fmt.Errorf("%s need release %s on all servers: %w", what, release, err)
	}
	var outdated []string
	for _, servers := range s.TrustedDatacenters() {
		for _, sv := range servers {
			if cmp.Or(sv.Level, sv.LastLevel, capability.Oldest) < level {
				outdated = append(outdated, sv.Name)
			}
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	slices.Sort(outdated)
	return fault.Newf(fault.Conflict, "%s need release %s on the servers of all datacenters: upgrade %s first, %s",
		what, release, SomeOf(outdated), orRemove(outdated[0]))
}

// orRemove returns the alternative to upgrading servers of other datacenters. The name in the WAN pool of one of them is the example.
func orRemove(server string) string {
	datacenter := server[strings.LastIndex(server, ".")+1:]
	return fmt.Sprintf(`or remove those that are gone for good with "consul force-leave -wan", `+
		`and a whole datacenter with "consul federation forget %s"`, shell.Args(datacenter))
}

// RemoteServer is a server of another datacenter, as the WAN pool knows it.
type RemoteServer struct {
	ID, Name, Datacenter string
	Level                capability.Level // 0 if unknown
	// LastLevel is the server's last known capability level. It comes from disk if gossip has not seen the server since startup.
	LastLevel capability.Level
	Failed    bool
}

// RemoteDatacenters returns the servers of the other datacenters, by datacenter.
func (s *Backend) RemoteDatacenters() map[string][]RemoteServer {
	all := map[string][]RemoteServer{}
	for _, sv := range s.RemoteServers() {
		all[sv.Datacenter] = append(all[sv.Datacenter], sv)
	}
	return all
}
