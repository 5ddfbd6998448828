// Package caller asks the kernel which program is at the other end of a local connection.
package caller

import (
	"cmp"
	"fmt"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// overflowUID is the UID that the kernel reports for users in another user namespace.
const overflowUID = 65534

// unknownUID is the placeholder for a caller whose UID cannot be recovered from its hash: the UID is above 65535 and appears in no
// Rule. No real user has this number.
const unknownUID = 1<<32 - 1

// Finding is the form in which the proxy's status carries condition.CallersUnidentified.
type Finding struct{ Problem, Cure string }

// Caller identifies the local process that opened a connection.
type Caller struct {
	UID    uint32
	Cgroup string // path in the cgroup2 hierarchy; "" if it is not known
}

// Unit returns the caller's systemd unit, or "". The unit is the first cgroup path element that
// is not a slice. Deeper elements are ignored, because users can name their own units freely.
func (c Caller) Unit() string {
	for part := range strings.SplitSeq(c.Cgroup, "/") {
		if part != "" && !strings.HasSuffix(part, ".slice") {
			return part
		}
	}
	return ""
}

// inContainer reports whether the cgroup was created by a container runtime. A UID in a container
// does not identify the host user with the same number.
func (c Caller) inContainer() bool {
	for part := range strings.SplitSeq(c.Cgroup, "/") {
		if slices.Contains([]string{"docker", "lxc", "machine.slice", "nomad", "nomad.slice", "libpod_parent"}, part) ||
			strings.HasPrefix(part, "kubepods") || strings.HasPrefix(part, "lxc.payload") {
			return true
		}
		runtime, _, _ := strings.Cut(part, "-")
		if strings.HasSuffix(part, ".scope") && slices.Contains([]string{"docker", "libpod", "cri", "crio", "nerdctl"}, runtime) {
			return true
		}
	}
	return false
}

// String formats the caller's user and unit for logging.
func (c Caller) String() string { return c.user() + ", unit " + cmp.Or(c.Unit(), "none") }

func (c Caller) user() string {
	if c.UID == unknownUID {
		return "user unknown"
	}
	name := strconv.FormatUint(uint64(c.UID), 10)
	if u, err := user.LookupId(name); err == nil {
		name += " (" + u.Username + ")"
	}
	return "user " + name
}

// Rule maps local processes to a service by systemd unit, cgroup or user.
type Rule struct {
	Service string
	unit    string
	uid     int64 // -1 matches no user
}

// NewRule returns a rule that matches a unit (or cgroup path) or a user name (or UID). Either may
// be empty. If the user does not exist, NewRule returns an error and a rule that matches no user.
func NewRule(service, unit, name string) (Rule, error) {
	r := Rule{service, strings.TrimSuffix(unit, "/"), -1}
	if name == "" {
		return r, nil
	}
	if u, err := user.Lookup(name); err == nil {
		name = u.Uid
	}
	uid, err := strconv.ParseUint(name, 10, 32)
	if err != nil || uid == unknownUID {
		return r, fmt.Errorf("connect.user: /etc/passwd has no user %q; create the user, or write its number", name)
	}
	r.uid = int64(uid)
	return r, nil
}

func (r Rule) hasUnit(c Caller) bool {
	if strings.HasPrefix(r.unit, "/") {
		return strings.HasPrefix(c.Cgroup+"/", r.unit+"/")
	}
	return r.unit != "" && (r.unit == c.Unit() || r.unit+".service" == c.Unit())
}

// Match returns the index of the rule that matches c, trying units first and then users. It is
// an error if rules for two different services match.
func Match(rules []Rule, c Caller) (int, error) {
	if c.UID == overflowUID {
		return 0, fmt.Errorf(
			"the calling program (%s) runs as the user nobody or in another user namespace; run it as a user of its own", c)
	}
	found, err := find(rules, c, func(r Rule) bool { return r.hasUnit(c) })
	switch {
	case found >= 0:
		return found, err
	case c.inContainer():
		return 0, fmt.Errorf(
			"the caller (%s) is in a container, where user IDs do not count; set connect.unit = %q in its service", c, c.Cgroup)
	}
	if found, err = find(rules, c, func(r Rule) bool { return r.uid == int64(c.UID) }); found < 0 {
		return 0, fmt.Errorf(
			"the calling program (%s) belongs to no service of this agent; set connect.unit or connect.user in its service", c)
	}
	return found, err
}

func find(rules []Rule, c Caller, fits func(Rule) bool) (int, error) {
	first := slices.IndexFunc(rules, fits)
	for _, r := range rules[first+1:] {
		if fits(r) && r.Service != rules[first].Service {
			return first, fmt.Errorf("the caller (%s) matches both %q and %q; give each service its own connect.unit",
				c, rules[first].Service, r.Service)
		}
	}
	return first, nil
}
